// How much of a file this site has. Nothing is cached: the state lasts as long as the file's message is displayed.
import { type Attachment, pathOf } from "../xmpp/files";
import { failedWith, ignoreFailure } from "../xmpp/link";
import type { Context } from "./context";

export const MIN_POLL_INTERVAL_MS = 1000;
export const MAX_POLL_INTERVAL_MS = 10_000;

type Variant = "preview" | "reduced" | "original";

/** The node's description of a file. Most fields are null until the file's manifest has reached this site. */
export interface FileStatus {
  state: "complete" | "transferring" | "onRequest" | "unavailable";
  variants: Partial<Record<Variant, { size: number; received: number; complete: boolean }>>;
  name?: string | null;
  size?: number | null;
  width?: number | null;
  height?: number | null;
  image?: boolean;
  reason?: string | null;
}

/** The HTTP requests for files. Each throws a `Failure` if it does not succeed. */
export interface FileService {
  removeLocation(file: File): Promise<File>;
  put(path: string, file: File, signal: AbortSignal, onProgress: (sentBytes: number) => void): Promise<void>;
  /** `POST` also asks the site to fetch the original. */
  status(method: "GET" | "POST", path: string): Promise<FileStatus>;
}

export const isPictureName = (name: string) => /\.(jpe?g|png|gif|webp)$/i.test(name);

export class FileWatch {
  readonly path: string;
  status?: FileStatus;
  gone = false;
  #intervalMs = MIN_POLL_INTERVAL_MS;
  #pollAt = 0;

  constructor(
    private readonly context: Context,
    private readonly file: Attachment,
  ) {
    this.path = pathOf(file);
  }

  get isFinal() {
    return this.gone || this.status?.state === "complete";
  }

  /** Until the manifest arrives, the name decides, so that a picture has its space from the start. */
  get isPicture() {
    if (this.status?.size) return !!this.status.image;
    return !this.gone && this.status?.state !== "unavailable" && isPictureName(this.file.name);
  }

  /** The path of a variant, if it has arrived. */
  source(variant: Variant) {
    if (!this.status?.variants[variant]?.complete) return;
    return variant === "original" ? this.path : `${this.path}?variant=${variant}`;
  }

  /** The picture that replaces the preview in the transcript. */
  get inlineSource() {
    if (!this.status?.image) return;
    return this.source("reduced") ?? this.source("original");
  }

  /** Call it periodically. It asks less often while nothing changes. */
  async poll(now = Date.now()) {
    if (this.isFinal || now < this.#pollAt) return;
    this.#pollAt = Infinity;
    this.#intervalMs = Math.min(2 * this.#intervalMs, MAX_POLL_INTERVAL_MS);
    await this.#request("GET").catch(ignoreFailure);
    this.#pollAt = now + this.#intervalMs;
  }

  /** Asks the site to fetch a large file, or one whose transfer has failed. */
  async fetch() {
    await this.#request("POST");
    // The state changes shortly after the response.
    this.#intervalMs = MIN_POLL_INTERVAL_MS / 2;
    this.#pollAt = 0;
  }

  async #request(method: "GET" | "POST") {
    const status = await this.context.files.status(method, this.path).catch((error: unknown) => {
      if (!failedWith(error, "item-not-found")) throw error;
      return undefined;
    });
    if (this.isFinal || (status && JSON.stringify(status) === JSON.stringify(this.status))) return;
    this.status = status;
    this.gone = !status;
    this.#intervalMs = MIN_POLL_INTERVAL_MS;
    this.context.changed();
  }
}

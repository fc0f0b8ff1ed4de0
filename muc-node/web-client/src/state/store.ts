// One account's data in Web Storage. Writes are synchronous, so a message that was sent just before a reload is kept.

export type Backend = Pick<Storage, "getItem" | "setItem" | "removeItem" | "clear" | "key" | "length">;

/** A change discards all stored data, including unsent messages. */
const FORMAT_VERSION = 1;
const OWNER_KEY = "owner";
/** The prefix of the keys that may be evicted. */
export const CACHE_PREFIX = "cache/";

export const OUTBOX_PREFIX = "outbox/";
export const DRAFT_PREFIX = "draft/";
/** Present from the end of a session until its account logs in again. It stops open tabs from writing. */
const SEALED_KEY = "sealed";

const keysOf = (backend?: Backend) =>
  Array.from({ length: backend?.length ?? 0 }, (_, index) => backend?.key(index) ?? "");

/** Deletes everything but what the user has written and not sent. Returns false if the backend has no owner. */
export function seal(backend?: Backend) {
  if (!backend?.getItem(OWNER_KEY)) return false;
  for (const key of keysOf(backend)) {
    if (key !== OWNER_KEY && !key.startsWith(OUTBOX_PREFIX) && !key.startsWith(DRAFT_PREFIX)) backend.removeItem(key);
  }
  backend.setItem(SEALED_KEY, "true");
  return true;
}

export class Store {
  readonly #owner: string;

  /** Deletes the data of any other account. Without a backend, nothing is stored. */
  constructor(
    private readonly backend: Backend | undefined,
    accountId: string,
  ) {
    this.#owner = `${FORMAT_VERSION}/${accountId}`;
    backend?.removeItem(SEALED_KEY);
    if (this.#owned) return;
    backend?.clear();
    backend?.setItem(OWNER_KEY, this.#owner);
  }

  /** The backend, unless the session has ended or another tab has changed the account. */
  get #owned() {
    return this.backend?.getItem(OWNER_KEY) === this.#owner && !this.backend.getItem(SEALED_KEY)
      ? this.backend
      : undefined;
  }

  get<T>(key: string): T | undefined {
    const json = this.#owned?.getItem(key);
    return json ? (JSON.parse(json) as T) : undefined;
  }

  keys(prefix: string) {
    return keysOf(this.#owned).filter((key) => key.startsWith(prefix));
  }

  /** Returns whether the value was stored. Cached messages make way if the quota is exhausted. */
  set(key: string, value: unknown): boolean {
    try {
      this.#owned?.setItem(key, JSON.stringify(value));
      return !!this.#owned;
    } catch {
      const [evicted] = this.keys(CACHE_PREFIX);
      if (!evicted) return false;
      this.delete(evicted);
      return this.set(key, value);
    }
  }

  delete(key: string) {
    this.#owned?.removeItem(key);
  }
}

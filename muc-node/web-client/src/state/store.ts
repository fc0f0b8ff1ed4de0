// One account's data in Web Storage. Writes are synchronous, so a message that was sent just before a reload is kept.

export type Backend = Pick<Storage, "getItem" | "setItem" | "removeItem" | "clear" | "key" | "length">;

/** A change discards all stored data, including unsent messages. */
const FORMAT_VERSION = 1;
const OWNER_KEY = "owner";
/** The prefix of the keys that may be evicted. */
export const CACHE_PREFIX = "cache/";

export class Store {
  readonly #owner: string;

  /** Deletes the data of any other account. Without a backend, nothing is stored. */
  constructor(
    private readonly backend: Backend | undefined,
    accountId: string,
  ) {
    this.#owner = `${FORMAT_VERSION}/${accountId}`;
    if (this.#owned) return;
    backend?.clear();
    backend?.setItem(OWNER_KEY, this.#owner);
  }

  /** The backend, unless another tab has logged out or changed the account. */
  get #owned() {
    return this.backend?.getItem(OWNER_KEY) === this.#owner ? this.backend : undefined;
  }

  get<T>(key: string): T | undefined {
    const json = this.#owned?.getItem(key);
    return json ? (JSON.parse(json) as T) : undefined;
  }

  keys(prefix: string) {
    const backend = this.#owned;
    return Array.from({ length: backend?.length ?? 0 }, (_, index) => backend?.key(index) ?? "").filter((key) =>
      key.startsWith(prefix),
    );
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

// The open alerts of a room, or all alerts of one message. Only the room folds its log, so the list asks it again after
// each change.
import { fetchAlerts, hasEnded, type Listing, parseListing } from "../xmpp/alerts";
import { Failure, ignoreFailure } from "../xmpp/link";
import type { Context } from "./context";

export const FIRST_ROWS = 20;
/** A storm causes one request in this time. */
const MIN_INTERVAL_MS = 300;

const totalOf = ({ paging, acknowledged, quiet, ended }: Listing) => paging + acknowledged + quiet + ended;

export class AlertList {
  listing = parseListing();
  /** When the request for `listing` was sent. 0 before the first result. */
  checkedAt = 0;
  /** Counts the changes, so that the lists of messages can follow that of their room. */
  revision = 0;
  #loadedRevision = 0;
  #limit = FIRST_ROWS;
  #loading?: Promise<void>;

  constructor(
    private readonly context: Pick<Context, "link" | "changed">,
    readonly room: string,
    readonly scope?: string,
  ) {}

  get open() {
    return this.total - this.listing.ended;
  }

  get total() {
    return totalOf(this.listing);
  }

  /** An acknowledged urgent message is not open either, but a withdrawal opens it again. */
  get hasEnded() {
    const [first] = this.listing.rows;
    return !!first && hasEnded(first);
  }

  get isOutdated() {
    return this.#loadedRevision !== this.revision;
  }

  /** Sets the number of rows to keep loaded. */
  show(rows: number) {
    this.#limit = Math.max(rows, FIRST_ROWS);
    if (this.listing.rows.length < Math.min(rows, this.total)) void this.refresh();
  }

  refresh() {
    this.revision++;
    return this.load();
  }

  /** Asks the room if the list is outdated. It stays so after a temporary failure. */
  load() {
    return (this.#loading ??= this.#load().finally(() => (this.#loading = undefined)));
  }

  async #load() {
    while (this.isOutdated) {
      const pause = this.checkedAt + MIN_INTERVAL_MS - Date.now();
      if (pause > 0) await new Promise((resolve) => setTimeout(resolve, Math.min(pause, MIN_INTERVAL_MS)));
      const { revision } = this;
      const now = Date.now();
      try {
        this.listing = await this.#fetch();
      } catch (error) {
        if (error instanceof Failure && error.temporary) return;
        // The user may not read the room, or other software hosts it.
        ignoreFailure(error);
        this.listing = parseListing();
      }
      this.#loadedRevision = revision;
      this.checkedAt = now;
      this.context.changed();
    }
  }

  async #fetch() {
    const { context, room, scope } = this;
    const fetchFrom = (offset: number) => fetchAlerts(context.link, room, { scope, offset, max: this.#limit - offset });
    const listing = await fetchFrom(0);
    // The room limits the size of a result.
    while (listing.rows.length < Math.min(this.#limit, totalOf(listing))) {
      const { rows } = await fetchFrom(listing.rows.length);
      if (rows.length === 0) break;
      listing.rows.push(...rows);
    }
    // A change between two requests can move a row to the next page.
    return { ...listing, rows: [...new Map(listing.rows.map((row) => [row.id, row])).values()] };
  }
}

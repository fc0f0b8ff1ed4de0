// A room's read position (XEP-0490) and unread counts. The node counts the past, and the client adds live messages.
import { publishReadPosition } from "../xmpp/account";
import type { Entry } from "../xmpp/entry";
import { ignoreRefusal, ignoreFailure } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { attr, isTrue, xml } from "../xmpp/stanza";
import type { Context } from "./context";

const MAX_REMEMBERED_ARRIVALS = 1000;

export type Weight = "none" | "message" | "mention";

export class Unread {
  count = 0;
  mentions = 0;
  /** The counts are lower bounds. */
  more = false;
  position = "";
  #published = "";
  /** The position that another device has replaced, until a count shows which of the two is further on. */
  #replaced = "";
  /** The recent live entries, oldest first. */
  #arrivals: { id: string; weight: Weight }[] = [];

  constructor(
    private readonly context: Context,
    private readonly room: string,
    private readonly weigh: (entry: Entry) => Weight,
  ) {}

  /** Returns false for an entry that the room has delivered before. */
  receive(id: string, weight: Weight) {
    if (this.#arrivals.some((arrival) => arrival.id === id)) return false;
    if (this.#arrivals.push({ id, weight }) > MAX_REMEMBERED_ARRIVALS) this.#arrivals.shift();
    this.#add(weight);
    return true;
  }

  #add(weight: Weight) {
    if (weight !== "none") this.count++;
    if (weight === "mention") this.mentions++;
  }

  /**
   * Moves the position forwards to the newest message among `entries`, which must reach the end of the log. Other
   * clients ignore a position that names a reaction, a correction or a notice, so a correction qualifies only if it
   * counts as unread.
   */
  markRead(entries: readonly Entry[]) {
    const newest = entries.findLastIndex(
      (entry) => entry.stored && (entry.kind === "text" || this.weigh(entry) !== "none"),
    );
    const current = entries.findIndex(({ id }) => id === this.position);
    // If nothing is unread, an unknown position can name a message that has reached only another device.
    const isBehind =
      current >= 0 || this.count > 0 || !this.position || this.#arrivals.some(({ id }) => id === this.position);
    const id = newest > current && isBehind ? entries[newest]?.id : undefined;
    if (id) {
      this.position = id;
      this.#replaced = "";
    }
    if (id || this.count > 0) this.reset();
  }

  reset() {
    this.count = this.mentions = 0;
    this.more = false;
    this.context.changed();
  }

  /** Takes the account's stored position. Returns whether another device has moved it. */
  adopt(id: string) {
    if (id === this.#published) return false;
    const moved = id !== this.position;
    if (moved) this.#replaced ||= this.position;
    this.position = this.#published = id;
    return moved;
  }

  publish() {
    const previous = this.#published;
    const { position } = this;
    if (position === previous) return;
    this.#published = position;
    publishReadPosition(this.context.link, this.room, position)
      .catch(ignoreRefusal)
      .catch((error: unknown) => {
        ignoreFailure(error);
        if (this.#published === position) this.#published = previous;
      });
  }

  /** Asks the node for the counts. Returns what has become of the entries from `cached` on. */
  async recount(nick: string, cached?: string) {
    let { position } = this;
    const newestBefore = this.#arrivals.at(-1)?.id;
    const words = this.context.preferences.words.map((word) => xml("word", {}, word));
    const countAfter = (after: string) =>
      this.context.link.request(
        "get",
        this.room,
        xml("unread", { xmlns: ns.UNREAD, after: after || undefined, nick, cached }, words),
      );
    let result = await countAfter(position);
    const replaced = this.#replaced;
    if (replaced && Number(attr(result, "count")) > 0) {
      // Ids have no order, but the later position has fewer messages after it.
      const other = await countAfter(replaced);
      if (position === this.position && Number(attr(other, "count")) < Number(attr(result, "count"))) {
        position = this.position = replaced;
        result = other;
      }
    }
    if (position === this.position) {
      this.#replaced = "";
      this.count = Number(attr(result, "count"));
      this.mentions = Number(attr(result, "mentions"));
      this.more = isTrue(attr(result, "more"));
      const counted = this.#arrivals.findLastIndex(
        ({ id }) => id === newestBefore || id === position || id === attr(result, "last"),
      );
      for (const { weight } of this.#arrivals.slice(counted + 1)) this.#add(weight);
      this.context.changed();
    }
    return {
      stale: isTrue(attr(result, "stale")),
      removed: result?.getChildren("removed").map((removed) => attr(removed, "id")) ?? [],
    };
  }
}

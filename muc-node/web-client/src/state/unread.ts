// A room's read position (XEP-0490) and unread counts. The node counts the past, and the client adds live messages.
import { publishReadPosition } from "../xmpp/account";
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
  /** The recent live entries, oldest first. */
  #arrivals: { id: string; weight: Weight }[] = [];

  constructor(
    private readonly context: Context,
    private readonly room: string,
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

  /** `id` must be the newest entry of the log, so that the position only moves forward. */
  markRead(id: string) {
    if (id === this.position && this.count === 0) return;
    this.position = id;
    this.reset();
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
    const { position } = this;
    const newestBefore = this.#arrivals.at(-1)?.id;
    const words = this.context.preferences.words.map((word) => xml("word", {}, word));
    const query = xml("unread", { xmlns: ns.UNREAD, after: position || undefined, nick, cached }, words);
    const result = await this.context.link.request("get", this.room, query);
    if (position === this.position) {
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

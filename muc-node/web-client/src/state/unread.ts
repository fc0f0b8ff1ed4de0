// A room's read position (XEP-0490) and unread counts. The node counts the past, and the client adds live messages.
import { readArchive } from "../xmpp/archive";
import type { Entry } from "../xmpp/entry";
import { ignoreRefusal, ignoreFailure } from "../xmpp/link";
import {
  type CountRequest,
  countUnread,
  isSameState,
  parseReadState,
  publishReadState,
  type ReadState,
} from "../xmpp/unread";
import type { Room } from "./room";

const MAX_REMEMBERED_ARRIVALS = 1000;

export type Weight = "none" | "message" | "mention";

/** The part of the log in which a deep count has already looked for mentions. */
export interface Scanned {
  /** The read position and the highlight words of that count. */
  key: string;
  last: string;
  /** The count did not reach the read position. */
  more: boolean;
  /** The number of mentions that it counted and did not list. */
  unlisted: number;
}

export class Unread {
  count = 0;
  /** The count is a lower bound. */
  more = false;
  position = "";
  /** The user has marked messages of the open room as unread, so showing them must not mark them as read. */
  held = false;
  scanned?: Scanned;
  #rewound = false;
  #published = parseReadState();
  /** The state that another device has replaced, until a count shows which of the two is further on. */
  #replaced?: ReadState;
  /** The recent live entries, oldest first. */
  #arrivals: { id: string; weight: Weight }[] = [];

  constructor(private readonly room: Room) {}

  get mentions() {
    return this.room.inbox.count;
  }

  /** Some unread messages are too far back for the inbox. */
  get isTooDeep() {
    return this.more && !!this.scanned?.more;
  }

  get #state(): ReadState {
    const { unseen, seen } = this.room.inbox;
    return { position: this.position, rewound: this.#rewound, unseen: new Map(unseen), seen: new Set(seen) };
  }

  /** Whether the position is known to be at or after an entry. */
  hasPassed(id: string) {
    const isKnown = this.room.history.has(id) || this.#arrivals.some((arrival) => arrival.id === id);
    return id === this.position || (isKnown && this.count === 0);
  }

  hasReceivedMention(id: string) {
    return this.#arrivals.some((arrival) => arrival.id === id && arrival.weight === "mention");
  }

  /** Returns false for an entry that the room has delivered before. */
  receive(id: string, weight: Weight) {
    if (this.#arrivals.some((arrival) => arrival.id === id)) return false;
    if (this.#arrivals.push({ id, weight }) > MAX_REMEMBERED_ARRIVALS) this.#arrivals.shift();
    this.#add(weight);
    return true;
  }

  #add(weight: Weight) {
    if (weight !== "none") this.count++;
  }

  /**
   * Moves the position forwards to the newest message among `entries`, which must reach the end of the log. Other
   * clients ignore a position that names a reaction, a correction or a notice, so a correction qualifies only if it
   * counts as unread.
   */
  markRead(entries: readonly Entry[]) {
    const newest = entries.findLastIndex(
      (entry) => entry.stored && (entry.kind === "text" || this.room.notifier.weigh(entry) !== "none"),
    );
    const current = entries.findIndex(({ id }) => id === this.position);
    // If nothing is unread, an unknown position can name a message that has reached only another device.
    const isBehind =
      current >= 0 || this.count > 0 || !this.position || this.#arrivals.some(({ id }) => id === this.position);
    const id = newest > current && isBehind ? entries[newest]?.id : undefined;
    if (id) {
      this.position = id;
      this.#rewound = false;
      this.#replaced = undefined;
    }
    if (!id && this.count === 0) return;
    this.room.inbox.passAll();
    this.reset();
  }

  /** Moves the position to the message before `id`, unless `id` is unread already. */
  async markUnread(id: string) {
    const { context, history, inbox, jid } = this.room;
    const index = history.entries.findIndex((entry) => entry.id === id);
    const previous =
      history.entries.slice(0, index).findLast((entry) => entry.stored && entry.kind === "text") ??
      (await readArchive(context.link, jid, { before: id }, 1)).entries[0];
    const position = previous?.id ?? "";
    const isBackwards = this.count === 0 || (await this.#countAfter(position)).count > this.count;
    this.held = true;
    if (isBackwards) {
      this.position = position;
      this.#rewound = true;
      this.#replaced = undefined;
      inbox.seen.clear();
    } else {
      for (const entry of history.entries.slice(index)) inbox.seen.delete(entry.id);
    }
    this.scanned = undefined;
    this.publish();
    this.room.recount();
  }

  reset() {
    this.count = 0;
    this.more = false;
    this.scanned = undefined;
    this.room.context.changed();
  }

  /** Takes the account's stored state. Returns whether another device has changed it. */
  adopt(stored: ReadState) {
    const base = this.#published;
    if (isSameState(stored, base)) return false;
    const own = this.#state;
    this.#published = stored;
    if (stored.position !== base.position || stored.rewound !== base.rewound) {
      if (stored.rewound) this.#replaced = undefined;
      else if (own.position && own.position !== stored.position) this.#replaced ??= own;
      this.position = stored.position;
      this.#rewound = stored.rewound;
    }
    if ([...base.seen].some((id) => !stored.seen.has(id))) this.scanned = undefined;
    this.room.inbox.merge(base, stored);
    return !isSameState(own, this.#state);
  }

  publish() {
    const previous = this.#published;
    const state = this.#state;
    if (isSameState(state, previous)) return;
    this.#published = state;
    publishReadState(this.room.context.link, this.room.jid, state)
      .catch(ignoreRefusal)
      .catch((error: unknown) => {
        ignoreFailure(error);
        if (this.#published === state) this.#published = previous;
      });
  }

  /** Asks the node for the counts and the inbox. Returns what has become of the entries from `cached` on. */
  async recount(cached?: string) {
    const { context, inbox } = this.room;
    const { known } = inbox;
    let { position } = this;
    const newestBefore = this.#arrivals.at(-1)?.id;
    let result = await this.#countAfter(position, { cached, known });
    const replaced = this.#replaced;
    if (replaced && result.count > 0) {
      // Ids have no order, but the later position has fewer messages after it.
      const other = await this.#countAfter(replaced.position, { cached, known });
      if (position === this.position && other.count < result.count) {
        position = this.position = replaced.position;
        inbox.merge(parseReadState(), replaced);
        result = other;
      }
    }
    if (!result.more) this.scanned = undefined;
    const deep = result.more ? await this.#countDeep(position, result.last) : [];
    inbox.update([result, ...deep], known, position === this.position ? "current" : "moved");
    if (position === this.position) {
      this.#replaced = undefined;
      this.count = result.count;
      this.more = result.more;
      const counted = this.#arrivals.findLastIndex(
        ({ id }) => id === newestBefore || id === position || id === result.last,
      );
      for (const { weight } of this.#arrivals.slice(counted + 1)) this.#add(weight);
      context.changed();
    }
    return result;
  }

  /** Looks for mentions beyond the reach of an ordinary count. This is expensive, so it covers each message once. */
  async #countDeep(position: string, last: string) {
    const key = JSON.stringify([position, this.room.context.preferences.words]);
    const earlier = this.scanned?.key === key ? this.scanned : undefined;
    if (earlier?.last === last) return [];
    const result = await this.#countAfter(earlier?.last ?? position, { deep: "true" });
    const unlisted = (earlier?.unlisted ?? 0) + Math.max(0, result.mentions - result.items.length);
    this.scanned = { key, unlisted, last: result.last || last, more: result.more || !!earlier?.more };
    return [result];
  }

  #countAfter(after: string, options?: Partial<CountRequest>) {
    const { context, jid, nick } = this.room;
    return countUnread(context.link, jid, { after, nick, words: context.preferences.words, ...options });
  }
}

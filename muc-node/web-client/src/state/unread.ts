// A room's read position (XEP-0490) and unread counts. The node counts the past, and the client adds live messages.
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
/** An ordinary count of the room ends here. Beyond it, the client does not follow edits and deletions. */
const MAX_EXACT_COUNT = 1000;

export type Weight = "none" | "message" | "mention";

/** The part of the log in which a deep count has already looked for mentions. */
export interface Scanned {
  /** The highlight words of that count. */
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
  /** The user is joining the room. The next count ends at the first message that can be unread. */
  isNewcomer = false;
  #rewound = false;
  #published = parseReadState();
  /** The state that another device has replaced, until a count shows which of the two is further on. */
  #replaced?: ReadState;
  /** The recent live entries, oldest first. */
  #arrivals: { id: string; counts: boolean; weight: Weight }[] = [];
  /** The position at which nothing is unread. */
  #end = "";
  /** The message that follows a position which is not a loaded message itself. */
  #successor?: { position: string; id?: string };

  constructor(private readonly room: Room) {}

  get mentions() {
    return this.room.inbox.count;
  }

  get label() {
    return this.count >= MAX_EXACT_COUNT ? `${MAX_EXACT_COUNT}+` : `${this.count}${this.more ? "+" : ""}`;
  }

  /** A long archive that the user has never opened can begin years ago, so it opens at its end. */
  get opensAtFirst() {
    return this.count > 0 && (!!this.position || this.#rewound || this.count < MAX_EXACT_COUNT);
  }

  /** The loaded messages after the position, or `undefined` if the position is outside the window. */
  get rest() {
    const { history, occupancy } = this.room;
    const { messages } = history;
    const indexOf = (id?: string) => messages.findIndex((message) => message.id === id);
    const last = indexOf(this.position);
    if (last >= 0) return messages.slice(last + 1);
    const next = this.#successor?.position === this.position ? indexOf(this.#successor.id) : -1;
    if (next >= 0) return messages.slice(next);
    if (!this.position && history.atStart && occupancy.archived) return messages;
    // The position names an amendment, or a message that has reached only another device, or the room has no archive.
    if (!history.atEnd || this.more) return undefined;
    if (this.count === 0) return [];
    const first = messages.filter((message) => this.#counts(message)).at(-this.count);
    if (first) return messages.slice(indexOf(first.id));
    return history.atStart || !occupancy.archived ? messages : undefined;
  }

  /** The first unread message, if it is loaded. */
  get first() {
    return this.count > 0 ? this.rest?.find((message) => this.#counts(message)) : undefined;
  }

  /** Moves the history's window to the first unread message. */
  async loadFirst() {
    const { position } = this;
    this.#successor = { position, id: await this.room.history.loadAfter(position) };
  }

  #counts(entry: Entry) {
    return entry.kind === "text" && this.room.notifier.weigh(entry) !== "none";
  }

  /** Some unread messages are too far back for the inbox. */
  get isTooDeep() {
    return this.more && !!this.scanned?.more;
  }

  get #state(): ReadState {
    const { unseen, seen } = this.room.inbox;
    return { position: this.position, rewound: this.#rewound, unseen: new Set(unseen), seen: new Set(seen) };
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
  receive(id: string, weight: Weight, kind: Entry["kind"]) {
    if (this.#arrivals.some((arrival) => arrival.id === id)) return false;
    const counts = kind === "text" && weight !== "none";
    if (this.#arrivals.push({ id, counts, weight }) > MAX_REMEMBERED_ARRIVALS) this.#arrivals.shift();
    // Other clients ignore a position that names a reaction, a correction or a notice.
    if (this.room.occupancy.archived && (kind === "text" || weight !== "none")) this.#end = id;
    if (counts) this.count++;
    // A correction that adds a mention makes its message unread, which it may be already.
    else if (weight !== "none") this.room.recountLater();
    return true;
  }

  /** Moves the position forwards to a loaded message. */
  markReadUpTo(id?: string) {
    const { context, history, inbox } = this.room;
    const { rest } = this;
    if (!rest) return;
    const length = rest.findIndex((message) => message.id === id) + 1;
    const passed = rest.slice(0, length);
    const newest = passed.findLast(({ stored, kind }) => stored && kind === "text");
    if (newest) this.#moveTo(newest.id);
    const count = passed.filter((message) => this.#counts(message)).length;
    this.count = Math.max(0, this.count - count);
    if (history.atEnd && !history.isStale && !rest.slice(length).some((message) => this.#counts(message))) {
      // What the count still holds are mentions that corrections have added to earlier messages.
      if (this.count > 0 || count > 0) this.markAllRead();
    } else if (count > 0) {
      inbox.pass(passed.map((message) => message.id));
      // A lower bound must not shrink, and the position may have passed some of the unlisted mentions.
      if (this.more) this.count += count;
      if (inbox.unlisted > 0) this.scanned = undefined;
      this.room.recountLater();
      context.changed();
    }
  }

  markAllRead() {
    if (this.count > 0 && this.#end) this.#moveTo(this.#end);
    this.room.inbox.pass();
    this.reset();
  }

  #moveTo(position: string, rewound = false) {
    this.position = position;
    this.#rewound = rewound;
    this.#replaced = undefined;
  }

  /** Moves the position to the message before `id`, unless `id` is unread already. */
  async markUnread(id: string) {
    const { history, inbox } = this.room;
    const { messages } = history;
    const index = messages.findIndex((message) => message.id === id);
    const previous = messages.slice(0, index).findLast(({ stored, kind }) => stored && kind === "text");
    const position = previous?.id ?? (await history.idBefore(id)) ?? "";
    const isBackwards = this.count === 0 || (await this.#countAfter(position)).count > this.count;
    this.held = true;
    if (isBackwards) {
      this.#moveTo(position, true);
      this.#successor = { position, id };
      inbox.seen.clear();
    } else {
      for (const version of messages.slice(index).flatMap(({ versions }) => versions)) inbox.seen.delete(version);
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
      if (stored.rewound || this.scanned?.unlisted) this.scanned = undefined;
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
    const endBefore = this.#end;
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
    if (position !== this.position) {
      this.room.recountLater();
      return result;
    }
    inbox.update([result, ...deep], known);
    this.#replaced = undefined;
    this.count = result.count;
    this.more = result.more;
    if (result.last && endBefore === this.#end) this.#end = result.last;
    if (this.isNewcomer) this.#skipHistory(result.last);
    const counted = this.#arrivals.findLastIndex(
      ({ id }) => id === newestBefore || id === position || id === result.last,
    );
    this.count += this.#arrivals.slice(counted + 1).filter(({ counts }) => counts).length;
    context.changed();
    return result;
  }

  /** In an empty room, the stored state tells all devices that everything from the start is unread. */
  #skipHistory(last: string) {
    this.isNewcomer = false;
    if (this.position || this.#rewound) return;
    this.#moveTo(last, !last);
    this.room.inbox.pass();
    this.reset();
  }

  /** Looks for mentions beyond the reach of an ordinary count. This is expensive, so it covers each message once. */
  async #countDeep(position: string, last: string) {
    const key = JSON.stringify(this.room.context.preferences.words);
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

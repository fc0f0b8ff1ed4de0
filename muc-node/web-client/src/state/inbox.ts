// A room's mentions and urgent messages that have not been on the screen.
import { lookUp } from "../xmpp/archive";
import { type Entry, isUrgentMessage } from "../xmpp/entry";
import { failedWith, ignoreFailure } from "../xmpp/link";
import { amend, isTargetOf, type Message, toMessage } from "../xmpp/message";
import type { Count, InboxItem, ReadState } from "../xmpp/unread";
import type { Room } from "./room";

/** Applies to mentions and to urgent messages separately, as in the room. */
const MAX_ITEMS = 50;
const MAX_MARKS = 2 * MAX_ITEMS;

export interface Item extends InboxItem {
  /** The message in its present state, once it has been loaded. */
  entry?: Message;
  requested?: boolean;
}

export class Inbox {
  unseen: ReadState["unseen"] = new Set();
  seen: ReadState["seen"] = new Set();
  /** The number of unread mentions that exceed the limit of the list. */
  unlisted = 0;
  /** Oldest first. */
  #items: Item[];

  constructor(
    private readonly room: Room,
    cached: InboxItem[] = [],
  ) {
    this.#items = cached;
  }

  get pending() {
    return this.#items.filter((item) => this.#isPending(item));
  }

  get count() {
    return this.pending.length + this.unlisted;
  }

  /** The ids that a count must check. */
  get known() {
    return [...new Set([...this.#items.map(({ id }) => id), ...this.unseen])].slice(0, MAX_MARKS + 1);
  }

  /** The form for the offline cache, which holds no text. */
  get snapshot(): InboxItem[] {
    return this.pending.map(({ id, at, urgent }) => ({ id, at, urgent, read: false }));
  }

  has(id?: string) {
    return this.pending.some((item) => item.id === id);
  }

  /** False if it is unknown whether the message has been on the screen of any device. */
  hasSeen(id: string) {
    return this.seen.has(id) || (!this.unseen.has(id) && !this.has(id) && this.room.unread.hasPassed(id));
  }

  #find(id?: string) {
    return this.#items.find((item) => item.id === id);
  }

  #isPending({ id, read }: Item) {
    return !this.seen.has(id) && (!read || this.unseen.has(id));
  }

  /** Handles a live entry. Returns whether only the room knows its effect on the inbox. */
  receive(entry: Entry) {
    const { id, at, kind, target = "" } = entry;
    const amended = this.#items.findLast((item) => item.entry && isTargetOf(entry, item.entry));
    if (kind === "reaction") {
      if (this.room.isOwn(entry) && entry.emojis?.length) this.see(amended?.id ?? target);
    } else if (kind === "retraction") {
      this.#remove(amended?.id ?? (entry.author ? "" : target));
    } else if (amended?.entry) {
      amended.entry = amend(amended.entry, entry);
    } else if (this.room.notifier.weigh(entry) === "mention" && !this.#find(id)) {
      const message = kind === "text" || !this.room.occupancy.archived ? toMessage(entry) : undefined;
      this.#items.push({ id, at, urgent: isUrgentMessage(entry), read: false, entry: message });
      this.#prune();
    }
    if (kind !== "retraction" && kind !== "correction") return false;
    // Only the room knows the id of a superseded correction, and whether a late one is the newest.
    if (!amended || entry.writtenAt) this.outdate((message) => message.edited && message.author === entry.author);
    // With the texts, further amendments need no count.
    void this.load(this.#items);
    const mayHaveLostMention = kind === "correction" && !!amended && !amended.urgent;
    return mayHaveLostMention || this.#items.some((item) => !item.entry);
  }

  /** Drops the texts that may have changed, so that they are loaded again. */
  outdate(mayHaveChanged: (message: Message) => boolean = () => true) {
    if (!this.room.occupancy.archived) return;
    for (const item of this.#items) {
      if (item.entry && mayHaveChanged(item.entry)) Object.assign(item, { entry: undefined, requested: false });
    }
  }

  /** Applies the counts that checked `known`. */
  update(counts: Count[], known: string[]) {
    const listed = counts.flatMap(({ items }) => items);
    this.#items = this.#items.filter(({ id }) => !known.includes(id) || listed.some((item) => item.id === id));
    for (const id of counts.flatMap(({ gone }) => gone)) this.#remove(id);
    for (const found of listed) {
      const item: Item = this.#find(found.id) ?? { ...found };
      if (!this.#items.includes(item)) this.#items.push(item);
      item.read = found.read;
      item.at = found.at;
      item.urgent = found.urgent;
      item.requested = false;
    }
    const surplus = counts.map(({ mentions, items }) => mentions - items.filter(({ read }) => !read).length);
    this.unlisted = Math.max(0, this.room.unread.scanned?.unlisted ?? 0, ...surplus);
    this.#items.sort((a, b) => a.at - b.at);
    this.#prune();
  }

  /** Takes the marks of `stored`, and keeps the changes that this device has made since `base`. */
  merge(base: ReadState, stored: ReadState) {
    const kept = [...stored.unseen].filter((id) => this.unseen.has(id) || !base.unseen.has(id));
    this.unseen = new Set([...kept, ...[...this.unseen].filter((id) => !base.unseen.has(id))]);
    this.seen = new Set([...stored.seen, ...[...this.seen].filter((id) => !base.seen.has(id))]);
    for (const id of this.seen) this.unseen.delete(id);
  }

  /** Handles a move of the read position past these messages, or to the end of the log. */
  pass(ids?: string[]) {
    if (!ids) this.unlisted = 0;
    // Without an archive, no other device could open the messages.
    if (!this.room.occupancy.archived) return;
    const isPassed = (id: string) => !ids || ids.includes(id);
    for (const { id } of this.pending) if (isPassed(id)) this.unseen.add(id);
    for (const item of this.#items) item.read ||= isPassed(item.id);
    for (const id of this.seen) if (isPassed(id)) this.seen.delete(id);
  }

  see(id: string) {
    const item = this.#find(id);
    if (!item || !this.#isPending(item)) return;
    this.unseen.delete(id);
    if (!item.read) this.seen = new Set([...this.seen, id].slice(-MAX_MARKS));
    this.#prune();
  }

  /** Drops the messages of a room that the user may no longer read. */
  reset() {
    this.#items = [];
    this.unlisted = 0;
  }

  /** Loads the texts of `items`. After a failure, the next count allows another attempt. */
  async load(items: Item[]) {
    const { context, jid, state } = this.room;
    const missing = items.filter(({ entry, requested }) => !entry && !requested).slice(0, MAX_ITEMS);
    if (missing.length === 0 || state !== "ready") return;
    for (const item of missing) item.requested = true;
    try {
      const ids = missing.map(({ id }) => id);
      const messages = await lookUp(context.link, jid, ids);
      for (const item of missing) {
        item.entry = messages.find(({ versions }) => versions.includes(item.id));
        // A correction can repeat a mention of a message whose text was not loaded yet.
        const isRepeat = item.entry?.id !== item.id && !!this.#find(item.entry?.id);
        if (item.entry?.removal || isRepeat) this.#remove(item.id);
        if (!item.entry) this.room.recountLater();
      }
      context.changed();
    } catch (error) {
      ignoreFailure(error);
      if (failedWith(error, "resource-constraint")) this.room.recountLater();
    }
  }

  #remove(id: string) {
    this.#items = this.#items.filter((item) => item.id !== id);
    this.unseen.delete(id);
  }

  #prune() {
    this.#items = this.#items.filter((item) => this.#isPending(item));
    for (const urgent of [false, true]) {
      for (const { id, read } of this.pending.filter((item) => item.urgent === urgent).slice(0, -MAX_ITEMS)) {
        this.#remove(id);
        if (!read) this.unlisted++;
      }
    }
    this.room.context.changed();
  }
}

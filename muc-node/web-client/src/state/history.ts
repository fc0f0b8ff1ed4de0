// A bounded window onto a room's messages, in the log's order and without gaps.
//
// The room returns each message in its present state, and live entries keep it so. Where the effect of an entry depends
// on something outside the window, the history asks the room.
import { type Archive, MAX_IDS_PER_QUERY, type Page } from "../xmpp/archive";
import type { Entry } from "../xmpp/entry";
import { failedWith, ignoreFailure } from "../xmpp/link";
import { amend, isAmendment, isTargetOf, type Message, toMessage } from "../xmpp/message";
import { withoutRemoved, withQuotes } from "./transcript";

/** This also bounds the number of DOM nodes. */
export const MAX_WINDOW_MESSAGES = 300;
const FIRST_PAGE_MESSAGES = 30;
const PAGE_MESSAGES = 100;
/** After a longer absence, reading the window again costs less than reading the log. */
const MAX_MISSED_ENTRIES = 100;

/** The side of the window that stays when it overflows. */
type Side = "oldest" | "newest";

/** The elements of `candidates` that are not in `known`. */
function without<T extends Entry>(candidates: T[], known: Entry[]) {
  const ids = new Set(known.map(({ id }) => id));
  return candidates.filter(({ id }) => !ids.has(id));
}

/** Whether the room has inserted messages before this entry, so that an earlier window may have gaps. */
export function followsRecovery(entry: Entry) {
  return entry.notice === "recovered";
}

/** A tombstone in the log does not tell whether it was a message or a correction. */
const canReplay = (entry: Entry) => !followsRecovery(entry) && !(entry.kind === "text" && entry.removal);

export class History {
  atStart = false;
  /** Whether the window reaches the end of the log, so that live entries extend it. */
  atEnd = false;
  /** Whether the user is at the newest message. Otherwise, a full window keeps its older messages. */
  following = true;
  /** The window may lack changes, which the next load fetches. */
  isStale: boolean;
  #messages: Message[];
  /** The window reflects the log at least up to this entry. */
  #synced?: string;
  /** `atEnd` as of `#synced`. */
  #wasAtEnd = false;
  /** The ids of the messages and corrections about which the room is to be asked. */
  readonly #doubts = new Set<string>();
  /** Notices that the archive lacks, and that wait until the window reaches the end. */
  #unstored: Entry[] = [];
  /** The live entries since the running load began. Its results may predate them. */
  #arrivals: Entry[] = [];
  #running?: { isOutdated: boolean };
  #queue: Promise<unknown> = Promise.resolve();
  #pendingLoads = 0;

  constructor(
    private readonly archive: Archive,
    private readonly isArchived: () => boolean,
    private readonly changed: () => void,
    cached: Message[] = [],
  ) {
    this.#messages = withQuotes(cached, cached);
    this.isStale = cached.length > 0;
  }

  get messages(): readonly Message[] {
    return this.#messages;
  }

  get isFull() {
    return this.#messages.length >= MAX_WINDOW_MESSAGES;
  }

  get loading() {
    return this.#pendingLoads > 0;
  }

  get firstId() {
    return this.#messages.find(({ stored }) => stored)?.id;
  }

  get lastId() {
    return this.#messages.findLast(({ stored }) => stored)?.id;
  }

  /** The loaded message that has a version with this id. */
  find(id: string) {
    return this.#messages.find(({ versions }) => versions.includes(id));
  }

  /** Returns the id of the message before this one, loaded or not. */
  async idBefore(id: string) {
    return (await this.archive.page({ before: id }, 1)).messages[0]?.id;
  }

  has(id: string) {
    return !!this.find(id);
  }

  /** Returns a message in its present state, without moving the window. */
  async fetch(id: string) {
    const loaded = this.find(id);
    if (!this.isArchived() || (loaded && !this.isStale)) return loaded;
    return (await this.archive.lookUp([id]))[0];
  }

  receive(entry: Entry) {
    if (followsRecovery(entry) && this.isArchived()) this.#distrust();
    if (entry.stored && this.#running) this.#arrivals.push(entry);
    if (entry.stored && !this.isStale) this.#synced = entry.id;
    this.#apply([entry]);
  }

  /** Without an archive, the live entries are all there is. */
  trustLiveEntries() {
    this.atStart = this.atEnd = true;
    this.isStale = false;
  }

  /** Handles a gap in the live entries. */
  outdate() {
    if (this.#running) this.#running.isOutdated = true;
    if (this.#doubts.size > 0) this.#synced = undefined;
    if (!this.isStale) this.#wasAtEnd = this.atEnd;
    this.#doubts.clear();
    this.isStale = true;
    this.atEnd = false;
    this.changed();
  }

  /** Handles a change that the log after `#synced` does not show. */
  #distrust() {
    this.outdate();
    this.#synced = undefined;
  }

  /** Blanks what was removed while the client was away. */
  remove(ids: string[]) {
    if (ids.length > 0) this.#fit(withoutRemoved(this.#messages, ids), "newest");
  }

  clear() {
    this.#distrust();
    this.atStart = false;
    this.#fit([], "newest");
  }

  loadOlder() {
    return this.#load(async () => {
      if (!this.firstId) return this.#readLatest();
      if (this.isStale) return this.#catchUp();
      const { messages, complete } = await this.archive.page({ before: this.firstId }, PAGE_MESSAGES);
      this.atStart = complete;
      this.#commit([...without(messages, this.#messages), ...this.#messages], "oldest");
    });
  }

  loadNewer() {
    return this.#load(async () => {
      if (!this.lastId) return this.#readLatest();
      if (this.isStale) return this.#catchUp();
      if (!this.atEnd) this.#extend(await this.archive.page({ after: this.lastId }, PAGE_MESSAGES));
    });
  }

  loadLatest() {
    return this.#load(() => this.#readLatest());
  }

  /** Moves the window to the message that has a version with this id, and returns the message's id. */
  loadAround(id: string) {
    return this.#load(async () => {
      // The alerts of a large message begin in entries without a body before it.
      return this.#moveTo((await this.fetch(id)) ?? (await this.#firstAfter(id)));
    });
  }

  /** Moves the window to the first message after any entry of the log, and returns that message's id. */
  loadAfter(position: string) {
    return this.#load(async () => {
      const index = this.isStale ? -1 : this.#messages.findIndex(({ id }) => id === position);
      const next = this.#messages.slice(index + 1).find(({ stored }) => stored);
      if (index >= 0 && (next || this.atEnd)) return next?.id;
      const first = await this.#firstAfter(position).catch((error: unknown) => {
        // Retention has deleted the position, so all that is left follows it.
        if (!failedWith(error, "item-not-found")) throw error;
        return this.#firstAfter("");
      });
      return this.#moveTo(first);
    });
  }

  /** Runs one load at a time, because each starts from the window that the previous one left. */
  #load<T>(task: () => Promise<T>) {
    const run = async () => {
      const running = (this.#running = { isOutdated: false });
      try {
        return await task();
      } catch (error) {
        // Retention has deleted the entry at the cursor.
        if (!failedWith(error, "item-not-found")) throw error;
        await this.#readLatest();
        return undefined;
      } finally {
        this.#running = undefined;
        this.#arrivals = [];
        this.#pendingLoads--;
        if (running.isOutdated) this.#distrust();
        this.changed();
      }
    };
    this.#pendingLoads++;
    const result = this.#queue.then(run, run);
    this.#queue = result;
    return result;
  }

  async #firstAfter(id: string) {
    return (await this.archive.page({ after: id }, 1)).messages[0];
  }

  /** Without a message, the window moves to the end. */
  async #moveTo(message?: Message) {
    if (!message) {
      await this.#readLatest();
    } else if (!this.has(message.id) || this.isStale) {
      const [older, newer] = await Promise.all([
        this.archive.page({ before: message.id }, FIRST_PAGE_MESSAGES),
        this.archive.page({ after: message.id }, PAGE_MESSAGES),
      ]);
      this.#replace({ ...newer, messages: [...older.messages, message, ...newer.messages] }, older.complete);
    }
    return message?.id;
  }

  async #readLatest() {
    const { messages, complete } = await this.archive.page({ before: "" }, FIRST_PAGE_MESSAGES);
    this.#replace({ messages, complete: true }, complete);
  }

  async #catchUp() {
    const missed = this.#synced ? await this.archive.log(this.#synced, MAX_MISSED_ENTRIES) : undefined;
    if (!missed?.complete || !missed.entries.every(canReplay)) return this.#readAgain();
    const entries = [...missed.entries, ...without(this.#arrivals, missed.entries)];
    this.#synced = entries.at(-1)?.id ?? this.#synced;
    this.isStale = false;
    this.atEnd = this.#wasAtEnd;
    this.#apply([...entries, ...this.#unstored.splice(0)]);
  }

  /** Reads the same part of the room again, so that the reader keeps their place. */
  async #readAgain() {
    const { lastId } = this;
    const stored = this.#messages.filter((message) => message.stored);
    const first = stored.slice(this.following ? -FIRST_PAGE_MESSAGES : 0)[0];
    const messages = await this.archive.lookUp(first ? [first.id] : []);
    if (messages.length === 0) return this.#readLatest();
    let page: Page;
    do {
      const max = Math.min(PAGE_MESSAGES, MAX_WINDOW_MESSAGES - messages.length);
      page = await this.archive.page({ after: messages.at(-1)?.id ?? "" }, max);
      messages.push(...page.messages);
    } while (!page.complete && messages.length < MAX_WINDOW_MESSAGES && !messages.some(({ id }) => id === lastId));
    this.#replace({ ...page, messages }, false);
  }

  #replace(page: Page, atStart: boolean) {
    if (this.isStale) this.#synced = this.#arrivals.at(-1)?.id;
    this.isStale = false;
    this.atStart = atStart;
    this.#messages = [];
    this.#extend(page);
  }

  #extend({ messages, complete }: Page) {
    const all = [...this.#messages, ...without(messages, this.#messages)];
    this.atEnd = complete;
    if (!complete) return this.#commit(all, "newest");
    const lastId = all.findLast(({ stored }) => stored)?.id;
    this.#synced ??= lastId;
    const newer = this.#arrivals.slice(this.#arrivals.findIndex(({ id }) => id === lastId) + 1);
    for (const notice of this.#unstored.splice(0))
      all.splice(all.findLastIndex(({ at }) => at <= notice.at) + 1, 0, toMessage(notice));
    this.#commit(all, "newest", newer);
  }

  /** Takes results of the running load. `newer` are those of the arrivals that may extend the window. */
  #commit(messages: Message[], keep: Side, newer: Entry[] = []) {
    this.#messages = messages;
    const entries = this.#arrivals.filter((entry) => isAmendment(entry) || newer.includes(entry));
    this.#apply(entries, keep);
  }

  #apply(entries: Entry[], keep: Side = this.following ? "newest" : "oldest") {
    for (const entry of entries) {
      if (isAmendment(entry)) this.#amend(entry);
      else if (entry.kind !== "other") this.#append(entry);
    }
    this.#fit(this.#messages, keep);
  }

  #append(entry: Entry) {
    if (!this.atEnd) {
      if (!entry.stored) this.#unstored = [...this.#unstored, entry].slice(-FIRST_PAGE_MESSAGES);
    } else if (!this.has(entry.id)) {
      this.#messages = [...this.#messages, toMessage(entry)];
      if (entry.reply && !this.has(entry.reply.id)) this.#doubt(entry.id);
    }
  }

  #amend(entry: Entry) {
    const { id, kind, author, target = "", writtenAt } = entry;
    const message = this.#messages.findLast((other) => isTargetOf(entry, other));
    if (message) {
      // Beyond the window, the author may have given the same id to another message.
      const isCertain = this.atEnd || this.isStale || message.versions.includes(target);
      if (isCertain) this.#messages = this.#messages.map((other) => (other === message ? amend(other, entry) : other));
      // A late amendment may have been overtaken by a newer one.
      if (!isCertain || writtenAt) this.#doubt(message.id);
    } else if (kind === "correction") {
      if (this.isArchived()) this.#doubt(id);
      else this.#append(entry);
    } else if (kind === "retraction") {
      // It may name the message by an id that only the room can relate to it.
      for (const other of this.#messages) {
        if (other.quoted && !other.quoted.removal && [other.quoted.author, ""].includes(author)) this.#doubt(other.id);
        if (other.edited && other.author === author) this.#doubt(other.id);
      }
    }
  }

  #doubt(id: string) {
    if (this.isStale || !this.isArchived() || (!this.atEnd && this.#messages.length === 0)) return;
    if (this.#doubts.size === 0) this.#load(() => this.#resolveDoubts()).catch(ignoreFailure);
    if (this.#doubts.add(id).size > MAX_WINDOW_MESSAGES) this.#distrust();
  }

  async #resolveDoubts() {
    while (this.#doubts.size > 0) {
      const ids = [...this.#doubts].slice(0, MAX_IDS_PER_QUERY);
      for (const id of ids) this.#doubts.delete(id);
      this.#arrivals = [];
      const found = await this.archive.lookUp(ids).catch((error: unknown) => {
        this.#distrust();
        throw error;
      });
      const current = this.#messages.map((message) => found.find(({ id }) => id === message.id) ?? message);
      const lackOriginal = found.filter(({ id, target, removal }) => target && !removal && ids.includes(id));
      if (this.atEnd) current.push(...without(lackOriginal, current));
      this.#commit(withQuotes(current, found), this.following ? "newest" : "oldest");
    }
  }

  #fit(all: Message[], keep: Side) {
    const messages = withQuotes(all, all);
    const surplus = messages.length - MAX_WINDOW_MESSAGES;
    if (surplus > 0 && keep === "newest") {
      messages.splice(0, surplus);
      this.atStart = false;
    } else if (surplus > 0) {
      messages.length = MAX_WINDOW_MESSAGES;
      this.atEnd = false;
    }
    if (all !== this.#messages || surplus > 0 || messages.some((message, index) => message !== all[index]))
      this.#messages = messages;
    this.changed();
  }
}

// A bounded window onto a room's log, in the log's order and without gaps.
import { type Cursor, type Page, reactionsTo } from "../xmpp/archive";
import { type Entry, isPage } from "../xmpp/entry";
import type { Values } from "../xmpp/forms";
import { failedWith } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { buildTranscript, isAmendment, type Message, removedContent, scrub } from "./transcript";

/** This also bounds the number of DOM nodes. */
export const MAX_WINDOW_ENTRIES = 300;
const MAX_LATER_AMENDMENTS = 5000;
const FIRST_PAGE_ENTRIES = 30;
const PAGE_ENTRIES = 100;
const MAX_REACTION_TARGETS = 50;

/** The entries of `candidates` that are not in `known`. */
function without(candidates: Entry[], known: Entry[]) {
  const ids = new Set(known.map((entry) => entry.id));
  return candidates.filter((entry) => !ids.has(entry.id));
}

/** A storm of alerts has hundreds of such entries. */
const isHidden = ({ kind }: Entry) => kind === "other";

/** Hidden entries take no room in the window, except as the cursors at its ends and as the target of a link. */
function withoutHidden(entries: Entry[], target?: string) {
  const ends = [entries.find(({ stored }) => stored), entries.findLast(({ stored }) => stored)];
  return entries.filter((entry) => !isHidden(entry) || ends.includes(entry) || entry.id === target);
}

/** Whether the room has inserted messages before this entry, so that an earlier window may have gaps. */
export function followsRecovery(entry: Entry) {
  return entry.notice === "recovered";
}

export class History {
  atStart = false;
  /** Whether the window reaches the end of the log, so that live entries extend it. */
  atEnd = false;
  /** Whether the user is at the newest message. Otherwise, a full window keeps its older entries. */
  following = true;
  /** The urgent messages whose reactions beyond the window are loaded. */
  readonly withReactions = new Set<string>();
  #entries: Entry[];
  /** Amendments beyond the window's end, which may concern messages in it. */
  #later: Entry[] = [];
  /** Notices that the archive lacks, and that wait until the window reaches the end. */
  #unstored: Entry[] = [];
  /** The live entries since the running query began. */
  #arrivals?: Entry[];
  #queue: Promise<unknown> = Promise.resolve();
  #pendingLoads = 0;
  /** False while the user pages forward from a window that was just read. */
  #mayPredateRecovery = true;
  #messages?: Message[];
  /** The entry to which the window has last been moved. */
  #target?: string;

  constructor(
    private readonly read: (cursor: Cursor, max: number, filter?: Values) => Promise<Page>,
    private readonly changed: () => void,
    cached: Entry[] = [],
  ) {
    this.#entries = cached;
  }

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  get messages() {
    return (this.#messages ??= buildTranscript(this.#entries, this.#later));
  }

  get isFull() {
    return this.#entries.length >= MAX_WINDOW_ENTRIES;
  }

  get loading() {
    return this.#pendingLoads > 0;
  }

  get firstId() {
    return this.#entries.find((entry) => entry.stored)?.id;
  }

  get lastId() {
    return this.#entries.findLast((entry) => entry.stored)?.id;
  }

  /** Whether the window may lack changes, which `loadNewer` fetches. */
  get isStale() {
    return this.#mayPredateRecovery && !this.atEnd;
  }

  /** The loaded message that has a version with this id. */
  find(id: string) {
    return this.messages.find((message) => message.id === id || message.versions.includes(id));
  }

  /** Reads a message that is not loaded, without moving the window. */
  async fetch(id: string) {
    const read = () => this.read({ before: "" }, 1, { FORM_TYPE: [ns.MAM], ids: [id] });
    return this.find(id) ?? buildTranscript((await read()).entries)[0];
  }

  /** Returns the id of the message before this one, loaded or not. */
  async idBefore(id: string) {
    return (await this.read({ before: id }, 1)).entries[0]?.id;
  }

  has(id: string) {
    return this.#entries.some((entry) => entry.id === id);
  }

  /** The id of the entry that a link to `id` shows. The alerts of a large message begin in hidden entries before it. */
  shownFor(id: string) {
    const index = this.#entries.findIndex((entry) => entry.id === id);
    return this.#entries.slice(index).find((entry) => index >= 0 && !isHidden(entry))?.id ?? id;
  }

  receive(entry: Entry) {
    if (entry.stored) this.#arrivals?.push(entry);
    if (this.atEnd) this.#append([entry], this.following ? "newest" : "oldest");
    else if (isAmendment(entry)) this.#update(this.#entries, [...this.#later, ...without([entry], this.#later)]);
    else if (!entry.stored) this.#unstored = [...this.#unstored, entry].slice(-FIRST_PAGE_ENTRIES);
  }

  /** Blanks messages that were removed while the client was away. */
  remove(ids: string[]) {
    const content = removedContent({ moderated: false, reason: "" });
    const blank = (entry: Entry) => (ids.includes(entry.id) && !entry.removal ? { ...entry, ...content } : entry);
    if (ids.length > 0) this.#update(this.#entries.map(blank), this.#later.map(blank));
  }

  clear() {
    this.atStart = this.atEnd = false;
    this.#update([], []);
  }

  loadOlder() {
    return this.#load(async () => {
      if (!this.firstId) return this.#readLatest();
      const page = await this.#readPastHidden({ before: this.firstId }, PAGE_ENTRIES);
      this.atStart = page.complete;
      this.#fit([...without(page.entries, this.#entries), ...this.#entries], "oldest");
    });
  }

  loadNewer() {
    return this.#load(() => (this.lastId ? this.#readNewer() : this.#readLatest()));
  }

  loadLatest() {
    return this.#load(() => this.#readLatest());
  }

  /** Moves the window to a message, and returns its id. If it no longer exists, the window moves to the end. */
  async loadAround(id: string) {
    await this.#loadAround(id);
    return this.find(this.shownFor(id))?.id;
  }

  /** Moves the window to the first message after a position in the log, and returns its id. */
  async loadAfter(position: string) {
    const { entries } = await this.#readPastHidden({ after: position }, 1).catch((error: unknown) => {
      if (!failedWith(error, "item-not-found")) throw error;
      return this.#readPastHidden({ after: "" }, 1);
    });
    const first = entries[0]?.id;
    await (first ? this.#loadAround(first) : this.loadLatest());
    const index = this.#entries.findIndex(({ id }) => id === first);
    return this.#entries.slice(index).find(({ id }) => index >= 0 && this.find(id)?.id === id)?.id;
  }

  #loadAround(id: string) {
    return this.#load(async () => {
      this.#target = id;
      if (this.has(id)) return;
      const older = await this.read({ before: id }, FIRST_PAGE_ENTRIES);
      const newer = await this.#readPastHidden({ after: older.entries.at(-1)?.id ?? "" }, PAGE_ENTRIES);
      this.atStart = older.complete;
      this.#mayPredateRecovery = false;
      this.withReactions.clear();
      // The amendments of the previous window still apply if it lay further on.
      const isBackwards = (this.#entries[0]?.at ?? 0) >= (newer.entries[0]?.at ?? 0);
      this.#update(older.entries, isBackwards ? [...this.#entries.filter(isAmendment), ...this.#later] : []);
      this.#extend(newer);
    });
  }

  /** Whether acknowledgements of the message may lie beyond the window. */
  lacksReactions(message: Entry) {
    return isPage(message) && !this.atEnd && !this.withReactions.has(message.id);
  }

  /** Reads the reactions that lie beyond the window. */
  loadAnswers() {
    return this.#load(async () => {
      const ids = this.messages.filter((message) => this.lacksReactions(message)).flatMap(({ versions }) => versions);
      while (ids.length > 0) await this.#readReactions(ids.splice(0, MAX_REACTION_TARGETS));
    });
  }

  async #readReactions(ids: string[]) {
    const found: Entry[] = [];
    for (let after = this.lastId; after && found.length < MAX_LATER_AMENDMENTS;) {
      const page = await this.read({ after }, PAGE_ENTRIES, reactionsTo(ids));
      found.push(...page.entries);
      after = page.complete ? undefined : page.last;
    }
    for (const id of ids) this.withReactions.add(id);
    this.#update(this.#entries, [...found, ...without(this.#later, found)]);
  }

  /** Runs one load at a time, because each starts from the window that the previous one left. */
  #load(task: () => Promise<void>) {
    const run = async () => {
      this.#arrivals = [];
      try {
        await task();
      } catch (error) {
        // Retention has deleted the entry at the cursor.
        if (!failedWith(error, "item-not-found")) throw error;
        await this.#readLatest();
      } finally {
        this.#arrivals = undefined;
        this.#pendingLoads--;
        this.changed();
      }
    };
    this.#pendingLoads++;
    const result = this.#queue.then(run, run);
    this.#queue = result;
    return result;
  }

  /** Continues in the cursor's direction until the page has something to show. */
  async #readPastHidden(cursor: Cursor, max: number) {
    let { entries, complete } = await this.read(cursor, max);
    while (!complete && entries.length > 0 && entries.every(isHidden)) {
      const isBackwards = "before" in cursor;
      const edge = entries.at(isBackwards ? 0 : -1)?.id ?? "";
      const next = await this.read(isBackwards ? { before: edge } : { after: edge }, PAGE_ENTRIES);
      complete = next.complete;
      if (next.entries.length === 0) break;
      entries = withoutHidden(isBackwards ? [...next.entries, ...entries] : [...entries, ...next.entries]);
    }
    return { entries, complete };
  }

  async #readNewer() {
    if (this.atEnd) return;
    const page = await this.#readPastHidden({ after: this.lastId ?? "" }, PAGE_ENTRIES);
    if (this.#mayPredateRecovery && page.entries.some(followsRecovery)) await this.#readLatest();
    else this.#extend(page);
  }

  async #readLatest() {
    const page = await this.#readPastHidden({ before: "" }, FIRST_PAGE_ENTRIES);
    this.atStart = page.complete;
    this.#update([], []);
    this.#extend({ entries: page.entries, complete: true });
  }

  #extend({ entries, complete }: Page) {
    this.atEnd = complete;
    this.#mayPredateRecovery ||= complete;
    if (!complete) return this.#append(entries, "newest");
    const arrivals = this.#arrivals ?? [];
    const newer = arrivals.slice(arrivals.findIndex((entry) => entry.id === entries.at(-1)?.id) + 1);
    const merged = [...entries, ...newer];
    for (const notice of this.#unstored.splice(0))
      merged.splice(merged.findLastIndex((entry) => entry.at <= notice.at) + 1, 0, notice);
    this.#later = [];
    this.withReactions.clear();
    this.#append(merged, "newest");
  }

  #append(entries: Entry[], keep: "oldest" | "newest") {
    const all = [...this.#entries];
    for (const entry of entries) {
      if (!all.some((known) => known.id === entry.id)) all.push(entry);
    }
    this.#fit(all, keep);
  }

  #fit(all: Entry[], keep: "oldest" | "newest") {
    const entries = withoutHidden(all, this.#target);
    let later = this.#later;
    if (entries.length > MAX_WINDOW_ENTRIES && keep === "newest") {
      entries.splice(0, entries.length - MAX_WINDOW_ENTRIES);
      this.atStart = false;
    } else if (entries.length > MAX_WINDOW_ENTRIES) {
      later = [...entries.splice(MAX_WINDOW_ENTRIES).filter(isAmendment), ...later];
      this.atEnd = false;
      this.#mayPredateRecovery = false;
    }
    this.#update(entries, later);
  }

  #update(entries: Entry[], later: Entry[]) {
    this.#later = without(later, entries).slice(0, MAX_LATER_AMENDMENTS);
    this.#messages = buildTranscript(entries, this.#later);
    this.#entries = scrub(entries, this.#messages);
    this.changed();
  }
}

// Reads and searches a room's archive (XEP-0313, XEP-0431), with each message in its present state.
import { delayOf, type Entry, parseEntry } from "./entry";
import { submission, type Values } from "./forms";
import type { Link } from "./link";
import { amend, amendAmong, type Message, removed, toMessage } from "./message";
import * as ns from "./ns";
import { attr, bare, childText, type Element, isTrue, newRequestId, withoutOverrides, xml } from "./stanza";

export const MAX_IDS_PER_QUERY = 50;
/** The page size after a page with nothing to show. A storm of alerts has hundreds of entries without a body. */
const SKIPPED_ENTRIES = 100;

/** An empty `before` selects the newest page, and an empty `after` the oldest. */
export type Cursor = { before: string } | { after: string };

export interface Page {
  messages: Message[];
  /** The archive has no further messages in the direction of the query. */
  complete: boolean;
}

export interface Archive {
  /** Only a complete page can be empty. */
  page(cursor: Cursor, max: number): Promise<Page>;
  /** Returns the messages that have a version with one of these ids. */
  lookUp(ids: string[]): Promise<Message[]>;
  /** Returns the entries themselves, as they were sent live. */
  log(after: string, max: number): Promise<{ entries: Entry[]; complete: boolean }>;
}

async function query(link: Link, room: string, cursor: Cursor, max: number, filter?: Values) {
  const queryid = newRequestId();
  const results: { entry: Entry; result: Element }[] = [];
  const live: Entry[] = [];
  const stopListening = link.listen((stanza) => {
    const from = attr(stanza, "from");
    if (attr(stanza, "type") === "groupchat" && bare(from) === room) live.push(parseEntry(stanza, Date.now()));
    const result = stanza.getChild("result", ns.MAM);
    if (from !== room || !result || attr(result, "queryid") !== queryid) return;
    const forwarded = result.getChild("forwarded");
    const message = forwarded?.getChild("message");
    if (message) results.push({ entry: parseEntry(message, delayOf(forwarded) ?? Date.now()), result });
  });
  const position = Object.entries(cursor).map(([name, id]) => xml(name, {}, id));
  const set = xml("set", { xmlns: ns.RSM }, xml("max", {}, String(max)), position);
  const fin = await link
    .request("set", room, xml("query", { xmlns: ns.MAM, queryid }, filter && submission(filter), set))
    .finally(stopListening);
  const bound = (name: string) => childText(fin?.getChild("set"), name);
  return { results, live, complete: isTrue(attr(fin, "complete")), first: bound("first"), last: bound("last") };
}

function parseExcerpt(excerpt: Element): Entry {
  const text = withoutOverrides(excerpt.getText());
  const quoted: Entry = {
    id: attr(excerpt, "id"),
    stored: true,
    senderId: "",
    originId: "",
    author: attr(excerpt, "occupant-id"),
    jid: attr(excerpt, "jid") || undefined,
    nick: attr(excerpt, "nick"),
    at: 0,
    kind: "text",
    ...(isTrue(attr(excerpt, "spoiler")) ? { text: "", spoiler: text } : { text }),
  };
  return isTrue(attr(excerpt, "removed")) ? removed(quoted) : quoted;
}

function parseMessage(entry: Entry, state: Element | undefined): Message {
  const message = toMessage(entry);
  const corrections = state?.getChildren("version") ?? [];
  const excerpt = state?.getChild("excerpt");
  return {
    ...message,
    versions: [entry.id, ...corrections.map((version) => attr(version, "id"))],
    senderIds: [...message.senderIds, ...corrections.map((version) => attr(version, "client-id"))].filter(Boolean),
    ...(excerpt && { quoted: parseExcerpt(excerpt) }),
    ...(isTrue(attr(state, "incomplete")) && { lacksReactions: true }),
  };
}

async function readPresent(link: Link, room: string, cursor: Cursor, max: number, filter?: Values) {
  const form = { FORM_TYPE: [ns.MAM], [`{${ns.STATE}}present`]: ["true"], ...filter };
  const { results, ...page } = await query(link, room, cursor, max, form);
  const messages = new Map<string, Message>();
  for (const { entry, result } of results) {
    const amends = result.getChild("amends", ns.STATE);
    const message = messages.get(attr(amends, "id"));
    if (message) messages.set(message.id, amend(message, entry));
    else if (!amends) messages.set(entry.id, parseMessage(entry, result.getChild("state", ns.STATE)));
  }
  return { ...page, messages: [...messages.values()] };
}

async function readPage(link: Link, room: string, cursor: Cursor, max: number): Promise<Page> {
  const { messages: all, complete, first, last } = await readPresent(link, room, cursor, max);
  const messages = all.filter(({ kind }) => kind !== "other");
  if (messages.length > 0 || complete || !first) return { messages, complete: complete || !first };
  return readPage(link, room, "before" in cursor ? { before: first } : { after: last }, SKIPPED_ENTRIES);
}

/** Returns the messages that have a version with one of these ids, including the amendments that arrive meanwhile. */
export async function lookUp(link: Link, room: string, ids: string[]) {
  const found = new Map<string, Message>();
  const arrivals: Entry[] = [];
  // A room also limits a page by its size.
  for (let after = ""; ids.length > 0;) {
    const { messages, live, complete, last } = await readPresent(link, room, { after }, ids.length, { ids });
    for (const message of messages) found.set(message.id, message);
    arrivals.push(...live);
    if (complete || !last) break;
    after = last;
  }
  return arrivals.reduce(amendAmong, [...found.values()]);
}

export function archiveOf(link: Link, room: string): Archive {
  return {
    page: (cursor, max) => readPage(link, room, cursor, max),
    lookUp: (ids) => lookUp(link, room, ids),
    async log(after, max) {
      const { results, complete } = await query(link, room, { after }, max);
      return { entries: results.map(({ entry }) => entry), complete };
    },
  };
}

export interface Criteria {
  text: string;
  /** A nickname. */
  author?: string;
  account?: string;
  /** Inclusive bounds, in Unix milliseconds. */
  start?: number;
  end?: number;
}

/** A room limits its work for each query, so even an empty page can be incomplete. `first` is the next `before`. */
export async function searchArchive(link: Link, room: string, criteria: Criteria, before: string, max: number) {
  const filter: Values = {};
  if (criteria.text) filter[`{${ns.FULLTEXT}}fulltext`] = [criteria.text];
  if (criteria.account) filter.with = [criteria.account];
  else if (criteria.author) filter.with = [`${room}/${criteria.author}`];
  if (criteria.start) filter.start = [new Date(criteria.start).toISOString()];
  if (criteria.end) filter.end = [new Date(criteria.end).toISOString()];
  const { messages, live, complete, first } = await readPresent(link, room, { before }, max, filter);
  return { entries: live.reduce(amendAmong, messages), complete, first };
}

// Reads and searches a room's archive (XEP-0313, XEP-0431).
import { delayOf, type Entry, parseEntry } from "./entry";
import { submission, type Values } from "./forms";
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, childText, isTrue, newRequestId, xml } from "./stanza";

/** An empty `before` selects the newest page, and an empty `after` the oldest. */
export type Cursor = { before: string } | { after: string };

export interface Page {
  entries: Entry[];
  /** The archive has no further entries in the direction of the query. */
  complete: boolean;
  /** The next `after`, which a filtered page has even if it is empty. */
  last?: string;
}

export async function readArchive(link: Link, room: string, cursor: Cursor, max: number, filter?: Values) {
  const queryid = newRequestId();
  const entries: Entry[] = [];
  const stopListening = link.listen((stanza) => {
    const result = stanza.getChild("result", ns.MAM);
    if (attr(stanza, "from") !== room || attr(result, "queryid") !== queryid) return;
    const forwarded = result?.getChild("forwarded");
    const message = forwarded?.getChild("message");
    if (message) entries.push(parseEntry(message, delayOf(forwarded) ?? Date.now()));
  });
  const position = Object.entries(cursor).map(([name, id]) => xml(name, {}, id));
  const set = xml("set", { xmlns: ns.RSM }, xml("max", {}, String(max)), position);
  const fin = await link
    .request("set", room, xml("query", { xmlns: ns.MAM, queryid }, filter && submission(filter), set))
    .finally(stopListening);
  const bound = (name: string) => childText(fin?.getChild("set"), name);
  return { entries, complete: isTrue(attr(fin, "complete")), first: bound("first"), last: bound("last") };
}

export async function readEntry(link: Link, room: string, id: string) {
  const { entries } = await readArchive(link, room, { before: "" }, 1, { FORM_TYPE: [ns.MAM], ids: [id] });
  return entries.find((entry) => entry.id === id);
}

export const reactionsTo = (ids: string[]): Values => ({ FORM_TYPE: [ns.MAM], [`{${ns.NOTICE}}reactions-to`]: ids });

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
export function searchArchive(link: Link, room: string, criteria: Criteria, before: string, max: number) {
  const filter: Values = { FORM_TYPE: [ns.MAM], [`{${ns.FULLTEXT}}fulltext`]: [criteria.text] };
  if (criteria.account) filter.with = [criteria.account];
  else if (criteria.author) filter.with = [`${room}/${criteria.author}`];
  if (criteria.start) filter.start = [new Date(criteria.start).toISOString()];
  if (criteria.end) filter.end = [new Date(criteria.end).toISOString()];
  return readArchive(link, room, { before }, max, filter);
}

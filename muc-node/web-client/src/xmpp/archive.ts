// Reads a room's archive (XEP-0313).
import { delayOf, type Entry, parseEntry } from "./entry";
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, isTrue, newId, xml } from "./stanza";

/** An empty `before` selects the newest page, and an empty `after` the oldest. */
export type Cursor = { before: string } | { after: string };

export interface Page {
  entries: Entry[];
  /** The archive has no further entries in the direction of the query. */
  complete: boolean;
}

export async function readArchive(link: Link, room: string, cursor: Cursor, max: number): Promise<Page> {
  const queryid = newId();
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
  const fin = await link.request("set", room, xml("query", { xmlns: ns.MAM, queryid }, set)).finally(stopListening);
  return { entries, complete: isTrue(attr(fin, "complete")) };
}

// Queries the fleet's list of people and the names of its sites.
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, type Element, isTrue, xml } from "./stanza";

export const MAX_LOOKUP_ADDRESSES = 50;

export interface Person {
  /** Empty if the room hides the account. */
  jid: string;
  name: string;
  /** The name of the person's site. Empty for the user's own. */
  site: string;
  /** The user name, if another person of the same site has this `name`. */
  user?: string;
}

/** `nick` is the label that is shown if the account has no display name. */
export interface Wanted {
  jid: string;
  nick: string;
}

export type NamedSite = Awaited<ReturnType<typeof fetchSiteNames>>[number];

async function query(link: Link, search?: string, children?: Element[]) {
  const result = await link.request("get", undefined, xml("people", { xmlns: ns.PEOPLE, search }, children));
  const people = result
    ?.getChildren("person")
    .map((item) => ({ jid: attr(item, "jid"), name: attr(item, "name"), namesake: attr(item, "namesake") }));
  return { people: people ?? [], unknown: isTrue(attr(result, "unknown")) };
}

export const searchPeople = async (link: Link, search: string) => (await query(link, search)).people;

/** Omits the addresses that are not listed. */
export async function lookUpPeople(link: Link, people: Wanted[]) {
  const items = people.map(({ jid, nick }) => xml("person", { jid, nick: nick || undefined }));
  return (await query(link, undefined, items)).people;
}

/** The result is "unknown" if the node has no list for the address's site. */
export async function checkAddress(link: Link, jid: string) {
  const { people, unknown } = await query(link, jid);
  if (people.some((person) => person.jid === jid)) return "found";
  return unknown ? "unknown" : "missing";
}

export async function fetchSiteNames(link: Link) {
  const result = await link.request("get", undefined, xml("sites", { xmlns: ns.PEOPLE }));
  return (result?.getChildren("site") ?? []).map((site) => ({
    rooms: attr(site, "rooms"),
    users: attr(site, "users"),
    name: attr(site, "name"),
  }));
}

// Queries about rooms, their sites, and people.
import { compareNames } from "../text/format";
import { parseForm } from "./forms";
import { Failure, type Link } from "./link";
import * as ns from "./ns";
import { attr, childText, type Element, isTrue, localpart, xml } from "./stanza";

export interface Named {
  jid: string;
  name: string;
}

export type RoomInfo = Awaited<ReturnType<typeof fetchRoomInfo>>;
export type Site = Awaited<ReturnType<typeof fetchSites>>["sites"][number];
export type SitePeople = Awaited<ReturnType<typeof fetchPeopleBySite>>["sites"][number];

export interface PeopleQuery {
  /** The number of links that the request crosses towards the hub. */
  hops: number;
  site?: string;
  search?: string;
}

const parseNamed = (item: Element): Named => ({
  jid: attr(item, "jid"),
  name: attr(item, "name") || localpart(attr(item, "jid")),
});

/** Reads the items of all pages (XEP-0059) of a list. */
export async function fetchList(link: Link, to: string, xmlns: string, filter?: Element) {
  const items: Element[] = [];
  let next: Element | undefined;
  for (;;) {
    const result = await link.request("get", to, xml("query", { xmlns }, filter, next));
    const page = result?.getChildren("item") ?? [];
    items.push(...page);
    const last = childText(result?.getChild("set", ns.RSM), "last");
    if (!last || page.length === 0) return items;
    next = xml("set", { xmlns: ns.RSM }, xml("after", {}, last));
  }
}

export const fetchRooms = async (link: Link, service: string) =>
  (await fetchList(link, service, ns.DISCO_ITEMS)).map(parseNamed);

/** Translates another site's address of a room into the address at `service`. Fails if this site lacks the room. */
export async function locateRoom(link: Link, service: string, room: string) {
  if (room.endsWith(`@${service}`)) return room;
  try {
    await fetchRoomInfo(link, room);
    return room;
  } catch (error) {
    const address = error instanceof Failure && /^xmpp:([^?]+)/.exec(error.movedTo)?.[1];
    if (!address) throw error;
    return decodeURIComponent(address);
  }
}

export async function fetchRoomInfo(link: Link, room: string) {
  const result = await link.request("get", room, xml("query", { xmlns: ns.DISCO_INFO }));
  const fields = parseForm(result);
  const value = (name: string) => fields.find((field) => field.name === `muc#${name}`)?.values[0] ?? "";
  const has = (feature: string) => !!result?.getChildByAttr("var", feature);
  return {
    name: attr(result?.getChild("identity"), "name"),
    // The node appends this statement for clients that cannot show a room's sites.
    description: value("roominfo_description").replace(/(^| — )This room is shared with .*$/, ""),
    avatar: value("roominfo_avatarhash"),
    archived: has(ns.MAM),
    membersOnly: has("muc_membersonly"),
    hasPassword: has("muc_passwordprotected"),
    showsAddresses: !has("muc_semianonymous"),
    anyoneSetsTopic: isTrue(value("roominfo_changesubject")),
    anyoneInvites: isTrue(value("roomconfig_allowinvites")),
    urgentSenders: fields.find(({ name }) => name === `{${ns.NOTICE}}urgent-senders`)?.values[0],
  };
}

/** The sites that need attention come first. */
export async function fetchSites(link: Link, room: string) {
  const result = await link.request("get", room, xml("sites", { xmlns: ns.SITES }));
  const rank = (state: string) => ["reachable", "indirect", "idle"].indexOf(state);
  const sites = (result?.getChildren("site") ?? [])
    .map((site) => ({ domain: attr(site, "domain"), state: attr(site, "state") }))
    .sort((a, b) => rank(a.state) - rank(b.state) || compareNames(a.domain, b.domain));
  // The room names its sites for a guest, who may not ask for the names of all sites.
  const names = (result?.getChildren("site") ?? [])
    .map((site) => ({ rooms: attr(site, "domain"), users: attr(site, "users"), name: attr(site, "name") }))
    .filter(({ users }) => users);
  return { sites, names, partial: isTrue(attr(result, "partial")), unlisted: Number(attr(result, "unlisted")) };
}

/** Counts a room's people. With `site` or `search`, it also names those who match. */
export async function fetchPeopleBySite(link: Link, room: string, query: PeopleQuery) {
  const result = await link.request("get", room, xml("people", { xmlns: ns.SITES, ...query }));
  const sites = (result?.getChildren("site") ?? []).map((site) => ({
    domain: attr(site, "domain"),
    count: Number(attr(site, "count")),
    upstream: isTrue(attr(site, "upstream")),
    nicks: site.getChildren("person").map((person) => attr(person, "nick")),
  }));
  return { sites: sites.sort((a, b) => compareNames(a.domain, b.domain)), truncated: !!result?.getChild("truncated") };
}

/** Returns a `data:` URL, or nothing if the vCard has no image. */
export async function fetchAvatar(link: Link, jid: string) {
  const photo = (await link.request("get", jid, xml("vCard", { xmlns: ns.VCARD })))?.getChild("PHOTO");
  const type = childText(photo, "TYPE");
  return /^image\/(png|jpeg|gif|webp)$/.test(type)
    ? `data:${type};base64,${childText(photo, "BINVAL").replace(/\s/g, "")}`
    : undefined;
}

// Parses the presence of an occupant.
import * as ns from "./ns";
import { attr, bare, childText, type Element, resource } from "./stanza";

/** Status codes of XEP-0045. */
export const STATUS = {
  self: "110",
  archived: "170",
  created: "201",
  banned: "301",
  renamed: "303",
  kicked: "307",
  membershipEnded: "321",
  shutdown: "332",
  error: "333",
};

export type Occupant = ReturnType<typeof parseOccupant>;

export const statusCodes = (stanza: Element) =>
  stanza
    .getChild("x", ns.MUC_USER)
    ?.getChildren("status")
    .map((status) => attr(status, "code")) ?? [];

export const parseHats = (parent: Element) =>
  parent
    .getChild("hats", ns.HATS)
    ?.getChildren("hat")
    .map((hat) => attr(hat, "title")) ?? [];

export function parseOccupant(presence: Element) {
  const item = presence.getChild("x", ns.MUC_USER)?.getChild("item");
  return {
    id: attr(presence.getChild("occupant-id", ns.OCCUPANT_ID), "id"),
    nick: resource(attr(presence, "from")),
    jid: bare(attr(item, "jid")),
    role: attr(item, "role"),
    affiliation: attr(item, "affiliation"),
    show: childText(presence, "show"),
    status: childText(presence, "status"),
    avatar: childText(presence.getChild("x", ns.VCARD_UPDATE), "photo"),
    hats: parseHats(presence),
  };
}

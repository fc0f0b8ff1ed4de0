// Reads a room's list of present and absent people.
import type { Link } from "./link";
import * as ns from "./ns";
import { type Occupant, parseHats } from "./presence";
import { attr, type Element, isTrue, xml } from "./stanza";

export const MAX_PAGE_PEOPLE = 100;

/** An absent person has no role. `site` is the neighbouring site through which the person takes part. */
export type Member = Occupant & { site?: string };

export interface MemberQuery {
  search?: string;
  max?: number;
  offset?: number;
  /** Asks for one notification, at the next change. */
  watch?: boolean;
  /** With `nicks` or `ids`, the result has only these occupants. */
  nicks?: string[];
  ids?: string[];
}

const parseMember = (item: Element): Member => ({
  id: attr(item, "id"),
  nick: attr(item, "nick"),
  jid: attr(item, "jid"),
  role: attr(item, "role"),
  affiliation: attr(item, "affiliation"),
  show: attr(item, "show"),
  status: attr(item, "status"),
  avatar: attr(item, "avatar"),
  site: attr(item, "site"),
  hats: parseHats(item),
});

export async function fetchMembers(link: Link, room: string, { nicks = [], ids = [], watch, ...page }: MemberQuery) {
  const named = [...nicks.map((nick) => xml("nick", {}, nick)), ...ids.map((id) => xml("id", {}, id))];
  const request = xml("members", { xmlns: ns.MEMBERS, watch: watch ? "true" : undefined, ...page }, named);
  const result = await link.request("get", room, request);
  return {
    people: result?.getChildren("member").map(parseMember) ?? [],
    more: isTrue(attr(result, "more")),
    present: Number(attr(result, "present")),
    absent: Number(attr(result, "absent")),
    unlisted: Number(attr(result, "unlisted")),
    overlap: Number(attr(result, "overlap")),
    upstream: attr(result, "upstream"),
  };
}

// Asks the site how fast its links to other sites are, and how much they have carried today.
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, isTrue, xml } from "./stanza";

const MAX_NAMED_SITES = 64;

export interface SiteLink {
  domain: string;
  unreachable?: boolean;
  slow: boolean;
  /** 0 if it is unknown. */
  bitsPerSecond: number;
  atLeast: boolean;
  bytesToday: number;
  /** 0 if there is none. */
  budgetBytes: number;
  spent: boolean;
}

/** Returns the site's main links and those to `domains`. */
export async function fetchSiteLinks(link: Link, roomDomain: string, domains: string[]) {
  const sites = domains.slice(0, MAX_NAMED_SITES).map((domain) => xml("site", { domain }));
  const result = await link.request("get", roomDomain, xml("links", { xmlns: ns.LINKS }, sites));
  const links: SiteLink[] = (result?.getChildren("site") ?? []).map((site) => ({
    domain: attr(site, "domain"),
    unreachable: isTrue(attr(site, "unreachable")),
    slow: attr(site, "speed") === "slow",
    bitsPerSecond: Number(attr(site, "rate")) || 0,
    atLeast: isTrue(attr(site, "at-least")),
    bytesToday: Number(attr(site, "today")) || 0,
    budgetBytes: Number(attr(site, "budget")) || 0,
    spent: isTrue(attr(site, "spent")),
  }));
  return { links, hasMain: isTrue(attr(result, "main")) };
}

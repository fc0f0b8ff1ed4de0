// Asks a room on which other sites its messages are stored.
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, type Element, isTrue, xml } from "./stanza";

export const MAX_IDS_PER_REQUEST = 64;

/** Ordered by how much they need the sender's attention. */
export const SITE_STATES = ["missing", "withheld", "unreachable", "waiting", "idle", "unknown", "stored"] as const;

export interface SiteStatus {
  domain: string;
  state: (typeof SITE_STATES)[number];
  waitSeconds: number;
}

export interface Status {
  sites: SiteStatus[];
  /** A hub has not yet reported on the sites behind it. */
  partial: boolean;
}

/** The room then sends the status of these messages, and each change. */
export function watchDelivery(link: Link, room: string, ids: string[]) {
  const items = ids.map((id) => xml("item", { id }));
  return link.request("get", room, xml("delivery", { xmlns: ns.DELIVERY }, items));
}

function parseSite(site: Element): SiteStatus {
  const known = (name: string) => SITE_STATES.find((state) => state === attr(site, name));
  const state = known("state") ?? "unknown";
  return {
    domain: attr(site, "domain"),
    state: state === "waiting" ? (known("link") ?? state) : state,
    waitSeconds: Number(attr(site, "wait")) || 0,
  };
}

export function parseDelivery(delivery: Element): { ids: string[]; status: Status } {
  return {
    ids: delivery.getChildren("item").map((item) => attr(item, "id")),
    status: { sites: delivery.getChildren("site").map(parseSite), partial: isTrue(attr(delivery, "partial")) },
  };
}

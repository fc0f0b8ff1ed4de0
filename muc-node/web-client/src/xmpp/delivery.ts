// Asks a room on which other sites its messages are stored.
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, type Element, isTrue, xml } from "./stanza";

export const MAX_IDS_PER_REQUEST = 64;

/** Ordered by how much they need the sender's attention. A site in a `file-` state has only the message. */
export const SITE_STATES = [
  "missing",
  "withheld",
  "file-missing",
  "unreachable",
  "waiting",
  "file-waiting",
  "idle",
  "unknown",
  "file-on-request",
  "file-link",
  "stored",
] as const;

export interface SiteStatus {
  domain: string;
  state: (typeof SITE_STATES)[number];
  waitSeconds: number;
}

export const hasFailed = ({ state }: SiteStatus) => ["missing", "withheld", "file-missing"].includes(state);
export const isWaiting = ({ state }: SiteStatus) => ["unreachable", "waiting", "file-waiting"].includes(state);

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
  const known = (name: string) => SITE_STATES.find((state) => state === name);
  const lacksFile = attr(site, "state") === "stored" && attr(site, "file");
  const state = known(lacksFile ? `file-${attr(site, "file")}` : attr(site, "state")) ?? "unknown";
  return {
    domain: attr(site, "domain"),
    state: state === "waiting" ? (known(attr(site, "link")) ?? state) : state,
    waitSeconds: Number(attr(site, "wait")) || 0,
  };
}

export function parseDelivery(delivery: Element): { ids: string[]; status: Status } {
  return {
    ids: delivery.getChildren("item").map((item) => attr(item, "id")),
    status: { sites: delivery.getChildren("site").map(parseSite), partial: isTrue(attr(delivery, "partial")) },
  };
}

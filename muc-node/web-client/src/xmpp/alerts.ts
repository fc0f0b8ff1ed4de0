// Reads a room's set of alerts, which includes its urgent messages.
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, childText, type Element, isTrue, withoutOverrides, xml } from "./stanza";

/** A change of the alerts in each of `scopes`. A scope is the room's token for one alert or for several. */
export interface Mark {
  kind: "acknowledged" | "withdrawn" | "closed";
  scopes: string[];
  /** Names the alerts while the mark waits in the outbox. */
  label: string;
}

export const markContent = ({ kind, scopes }: Mark) => scopes.map((scope) => xml(kind, { xmlns: ns.ALERTS, scope }));

function parseRow(alert: Element) {
  const by = alert.getChildren("by");
  return {
    id: attr(alert, "id"),
    /** `paging`, `acknowledged`, `quiet`, `resolved` or `closed`. */
    state: attr(alert, "state"),
    name: attr(alert, "name"),
    summary: childText(alert, "summary"),
    start: Date.parse(attr(alert, "start")),
    heard: Date.parse(attr(alert, "heard")),
    message: attr(alert, "message"),
    author: attr(alert, "author"),
    /** The row stands for an urgent message, and has no name. */
    urgent: isTrue(attr(alert, "urgent")),
    namesUser: isTrue(attr(alert, "named")),
    sites: alert.getChildren("site").map((site) => withoutOverrides(site.getText())),
    acknowledgedBy: by.map((person) => attr(person, "nick")),
    hasOwnAcknowledgement: by.some((person) => isTrue(attr(person, "own"))),
    /** The first of the people whom a page has reached. */
    paged: alert.getChildren("paged").map((person) => attr(person, "nick")),
    pagedCount: Number(attr(alert, "paged")),
    closedBy: attr(alert.getChild("closed"), "nick"),
  };
}

export type AlertRow = ReturnType<typeof parseRow>;

export const hasEnded = ({ state }: AlertRow) => state === "resolved" || state === "closed";

export function parseListing(result?: Element) {
  const count = (name: string) => Number(attr(result, name));
  const onCall = result?.getChild("on-call");
  return {
    paging: count("paging"),
    acknowledged: count("acknowledged"),
    /** Warnings that nobody has acknowledged. */
    quiet: count("quiet"),
    /** Only the list of a message has alerts that are no longer open. */
    ended: count("ended"),
    /** The scopes that together cover the alerts of all webhooks. */
    all: attr(result, "all").split(" ").filter(Boolean),
    onCall: onCall && {
      nick: attr(onCall, "nick"),
      isOwn: isTrue(attr(onCall, "own")),
      isPageable: attr(onCall, "pageable") !== "false",
    },
    /** The number of people whom the room can page, if it has a webhook that pages. */
    pageable: attr(result, "pageable") ? count("pageable") : undefined,
    /** The most pressing first. */
    rows: result?.getChildren("alert").map(parseRow) ?? [],
  };
}

export type Listing = ReturnType<typeof parseListing>;

export async function fetchAlerts(link: Link, room: string, page: { scope?: string; offset: number; max: number }) {
  return parseListing(await link.request("get", room, xml("alerts", { xmlns: ns.ALERTS, ...page })));
}

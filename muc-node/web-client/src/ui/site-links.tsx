// The outages, the speed and today's traffic of the links to other sites.
import { useEffect, useState } from "preact/hooks";
import type { Client } from "../state/client";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { compareNames, formatNames } from "../text/format";
import { describeSpeed, describeUsage } from "../text/site-links";
import { ignoreFailure } from "../xmpp/link";
import { fetchSiteLinks, type SiteLink } from "../xmpp/site-links";
import { useShell } from "./hooks";
import { Icon } from "./icon";

const POLL_INTERVAL_MS = 10_000;
const ROOM_POLL_INTERVAL_MS = 60_000;

/**
 * Follows the site's main links, and those to `domains`, while the page is visible. With `asksRooms`, a site without a
 * main link reads the sites of the user's rooms instead.
 */
export function useSiteLinks(domains: string[], asksRooms = false) {
  const { client } = useShell();
  const { account, connected, link } = client;
  const [links, setLinks] = useState<SiteLink[]>([]);
  const named = domains.join(" ");
  useEffect(() => {
    if (!connected) return;
    let isCurrent = true;
    const poll = async () => {
      const wanted = named.split(" ").filter(Boolean);
      const result = await fetchSiteLinks(link, account.roomDomain, wanted).catch(ignoreFailure);
      if (!isCurrent) return;
      setLinks(result?.links ?? []);
      if (asksRooms && !result?.hasMain) client.rooms.forEach((room) => room.refreshSitesIfShared());
      // The many users of a hub have no main link to follow. A guest is refused.
      if (!result || (!result.hasMain && !named)) clearInterval(timer);
    };
    const timer = setInterval(() => document.hidden || void poll(), POLL_INTERVAL_MS);
    void poll();
    return () => {
      isCurrent = false;
      clearInterval(timer);
    };
  }, [client, link, account.roomDomain, connected, named, asksRooms]);
  return connected ? links : [];
}

const unreachableFrom = ({ state, sites }: Room) =>
  state === "ready" ? sites.filter((site) => site.state === "unreachable") : [];

/** A hub has no main link, and a guest may not ask for one, so the user's rooms report outages too. */
function unreachableSites(client: Client, links: SiteLink[]) {
  const sites = [...links.filter((link) => link.unreachable), ...[...client.rooms.values()].flatMap(unreachableFrom)];
  return [...new Set(sites.map(({ domain }) => client.directory.siteName(domain)))].sort(compareNames);
}

function Outage({ links }: { links: SiteLink[] }) {
  const names = unreachableSites(useShell().client, links);
  if (names.length === 0) return null;
  return (
    <p class="outage">
      <Icon name="clock" />
      <span>
        <b>{t.linkDown(formatNames(names))}</b>
        <small>{t.linkDownHint}</small>
      </span>
    </p>
  );
}

/** Tells the reader of a view that spans rooms that it may be incomplete. */
export const Outages = () => <Outage links={useSiteLinks([], true)} />;

/** `isAlone` means that the sidebar fills a phone's screen, so no room shows its sites. */
export function MainLinks({ isAlone }: { isAlone: boolean }) {
  const { client } = useShell();
  const links = useSiteLinks([], isAlone);
  useEffect(() => {
    // A room that is not open learns of an outage's end only from a notice, which its owner can turn off.
    const refresh = (room: Room) => void (unreachableFrom(room).length > 0 && room.refreshSites());
    const timer = setInterval(() => document.hidden || client.rooms.forEach(refresh), ROOM_POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [client]);
  const down = unreachableSites(client, links);
  return (
    <>
      <Outage links={links} />
      {links.map((link) => {
        const name = client.directory.siteName(link.domain);
        return (
          !down.includes(name) && (
            <details key={link.domain} class="site-link" data-slow={link.slow}>
              <summary>
                {t.linkTo(name)}
                {link.slow && ` · ${t.linkSlow}`}
                {link.spent && <small class="spent">{t.budgetSpent}</small>}
              </summary>
              <small>{describeSpeed(link)}</small>
              <small>{describeUsage(link)}</small>
            </details>
          )
        );
      })}
    </>
  );
}

/** One line about the link to a site that waits for a message. */
export function LinkRemark({ link }: { link: SiteLink | undefined }) {
  if (!link || link.unreachable) return null;
  return (
    <small class="link-remark">
      {describeSpeed(link)} · {describeUsage(link)}
      {link.spent && ` · ${t.budgetSpent}`}
    </small>
  );
}

// The mark on a message that some site lacks, and the list of sites that it opens.
import { Fragment } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Directory } from "../state/directory";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { compareNames, formatWait, matches, summaryOf } from "../text/format";
import { hasFailed, isWaiting, SITE_STATES, type SiteStatus, type Status } from "../xmpp/delivery";
import type { SiteLink } from "../xmpp/site-links";
import { Filter, Shortened } from "./controls";
import { Dialog } from "./dialogs/dialog";
import { useShell } from "./hooks";
import { Icon } from "./icon";
import { LinkRemark, useSiteLinks } from "./site-links";

const FOLLOW_INTERVAL_MS = 1000;
const MAX_SITES_PER_STATE = 5;

interface Props {
  room: Room;
  message: Message;
}

/** Keeps the status of the user's messages current while the room is on the screen. */
export function useDeliveryStatus(room: Room) {
  const isActive = room.state === "ready" && room.isShared;
  useEffect(() => {
    if (!isActive) return;
    const follow = () => document.hidden || room.delivery.follow(room.ownMessages);
    follow();
    const timer = setInterval(follow, FOLLOW_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [room, isActive]);
}

function summarise({ sites, partial }: Status, directory: Directory) {
  const failed = sites.filter(hasFailed);
  const waiting = sites.filter(isWaiting);
  const name = (some: SiteStatus[]) =>
    some.length === 1 && some[0] ? directory.siteName(some[0].domain) : t.siteCount(some.length);
  const waits = waiting.map(({ waitSeconds }) => waitSeconds);
  const onlyFile = (some: SiteStatus[]) => some.every(({ state }) => state.startsWith("file-"));
  const parts = [];
  if (failed.length > 0) parts.push((onlyFile(failed) ? t.fileNotDeliveredTo : t.notDeliveredTo)(name(failed)));
  if (waiting.length > 0) parts.push((onlyFile(waiting) ? t.fileUnderwayTo : t.waitingFor)(name(waiting)));
  if (waiting.length > 0 && !partial && !waits.includes(0)) parts.push(formatWait(Math.max(...waits)));
  return parts.join(" · ") || t.awaitingSites;
}

export function DeliveryMark({ room, message, tabIndex }: Props & { tabIndex: number }) {
  const { showDialog } = useShell();
  const { status, mark, subject } = room.delivery.of(message);
  if (!status || !mark) return null;
  const summary = summarise(status, room.context.directory);
  const label = subject === "reaction" ? `${t.ownReaction} · ${summary}` : summary;
  const open = (event: Event) => {
    // The mark may be gone when the dialog returns the focus.
    (event.currentTarget as HTMLElement).closest("article")?.focus();
    showDialog(<DeliveryDialog room={room} message={message} />);
  };
  return (
    <button
      class="delivery"
      data-mark={mark}
      data-subject={subject}
      tabIndex={tabIndex}
      title={label}
      aria-haspopup="dialog"
      onClick={open}
    >
      <Icon name={mark === "failed" ? "info" : "clock"} />
      {mark !== "underway" && <span>{label}</span>}
    </button>
  );
}

interface GroupProps {
  state: string;
  sites: (SiteStatus & { name: string })[];
  links: SiteLink[];
}

function Group({ state, sites, links }: GroupProps) {
  if (sites.length === 0) return null;
  return (
    <section class="delivery-group" data-state={state}>
      <h3>
        {t.deliveryStates.get(state)} {sites.length > 1 && <span class="badge">{sites.length}</span>}
      </h3>
      <small>{t.deliveryHints.get(state)}</small>
      <Shortened items={sites} limit={MAX_SITES_PER_STATE}>
        {({ domain, name, waitSeconds }) => (
          <Fragment key={domain}>
            <p>
              <bdi class="site" title={domain}>
                {name}
              </bdi>
              {waitSeconds > 0 && <small>{formatWait(waitSeconds)}</small>}
            </p>
            {state !== "stored" && <LinkRemark link={links.find((link) => link.domain === domain)} />}
          </Fragment>
        )}
      </Shortened>
    </section>
  );
}

export function DeliveryDialog({ room, message }: Props) {
  const { client } = useShell();
  const [filter, setFilter] = useState("");
  const current = room.history.find(message.id) ?? message;
  const { status, subject } = room.delivery.of(current);
  const named = (site: SiteStatus) => ({ ...site, name: client.directory.siteName(site.domain) });
  const own = named({ domain: client.account.roomDomain, state: "stored", waitSeconds: 0 });
  const others = status?.sites.map(named).sort((a, b) => compareNames(a.name, b.name)) ?? [];
  const sites = [{ ...own, name: `${own.name} · ${t.thisSite}` }, ...others];
  const shown = sites.filter(({ name }) => matches(name, filter));
  const links = useSiteLinks(others.filter(({ state }) => state !== "stored").map(({ domain }) => domain));
  const stored = sites.filter(({ state }) => state === "stored").length;
  return (
    <Dialog title={t.deliveryStatus}>
      <div class="stack">
        <blockquote class="grow">
          {subject === "reaction" && <b>{t.ownReaction} · </b>}
          {summaryOf(current) || t.deleted}
        </blockquote>
        <p role="status">
          <b>{!status || status.partial ? t.awaitingSites : t.storedOn(stored, sites.length)}</b>
          {room.state !== "ready" && <small>{t.statusOffline}</small>}
        </p>
        {sites.length > MAX_SITES_PER_STATE && <Filter label={t.findSite} onChange={setFilter} />}
      </div>
      <div class="stack" data-empty={t.noMatches}>
        {SITE_STATES.map((state) => (
          <Group key={state} state={state} sites={shown.filter((site) => site.state === state)} links={links} />
        ))}
      </div>
    </Dialog>
  );
}

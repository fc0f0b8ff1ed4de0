// An open room: its header, transcript and message box.
import { useEffect, useState } from "preact/hooks";
import { currentRoute, navigate, searchRoute, withoutSearch } from "../browser/route";
import { isRemote } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import type { Site } from "../xmpp/discovery";
import { AlertPanel } from "./alerts";
import { ConversationDetails } from "./conversation-details";
import { useDeliveryStatus } from "./delivery";
import { Details } from "./details";
import { useFollowedPeople } from "./follow-people";
import { Header } from "./header";
import { useShell } from "./hooks";
import { Icon, IconButton } from "./icon";
import { OnCallFact, PagingWarning } from "./on-call";
import { Report } from "./report";
import { RoomComposer, useTarget } from "./room-composer";
import { StyledLine } from "./styled";
import { Transcript } from "./transcript";

const SITES_INTERVAL_MS = 15_000;
const HUB_RESPONSE_MS = 1000;
const MAX_HEADER_SITES = 3;

function SiteFact({ room, site }: { room: Room; site: Site }) {
  // Without a connection, the state is unknown.
  const state = room.state === "ready" ? site.state : undefined;
  const text = t.siteStates.get(state ?? "");
  return (
    <span class="site" data-state={state} title={text}>
      <bdi>{room.context.directory.siteName(site.domain)}</bdi>
      {text && state !== "reachable" && state !== "indirect" && ` · ${text}`}
    </span>
  );
}

function Facts({ room }: { room: Room }) {
  const { sites, mayHaveMoreSites } = room;
  const isConnecting = sites.some(({ state }) => state === "connecting");
  useEffect(() => {
    if (!mayHaveMoreSites && !isConnecting) return;
    const timer = setTimeout(() => void room.refreshSites(), HUB_RESPONSE_MS);
    return () => clearTimeout(timer);
  }, [room, mayHaveMoreSites, isConnecting]);
  const exceptions = room.info
    ? [room.info.membersOnly && t.private, !room.occupancy.archived && t.notArchived].filter(Boolean)
    : [];
  return (
    <p class="facts">
      <OnCallFact room={room} />
      {sites.length > 0 && <span title={t.sharedHint}>{t.sharedWith}</span>}
      {sites.slice(0, MAX_HEADER_SITES).map((site) => (
        <SiteFact key={site.domain} room={room} site={site} />
      ))}
      {sites.length > MAX_HEADER_SITES && <span>{t.andMore(sites.length - MAX_HEADER_SITES)}</span>}
      {mayHaveMoreSites && <span>{t.possiblyMoreSites}</span>}
      {exceptions.length > 0 && <span class="access">{exceptions.join(" · ")}</span>}
    </p>
  );
}

function ConversationFacts({ room }: { room: Room }) {
  // Absence says little, because the other person joins only after the first message, and may close the conversation.
  const person = room.state === "ready" && room.presentPartner;
  const { account } = useShell().client;
  const stored = room.occupancy.archived ? t.archived : t.notArchived;
  return (
    <p class="facts">
      {person && (
        <span class="site" data-state={person.show ? "idle" : "reachable"}>
          {t.availabilities.get(person.show) ?? t.availabilities.get("")}
        </span>
      )}
      <span class="access">
        {t.private} · {isRemote(account, room.partner?.jid) ? t.storedOnRoute : stored}
      </span>
    </p>
  );
}

export function RoomView({ room, linked, besideSearch }: { room: Room; linked?: string; besideSearch: boolean }) {
  const { target, onIntent } = useTarget(room);
  const [wantsDetails, setWantsDetails] = useState(false);
  // Both panels have the same place.
  const showsDetails = wantsDetails && !besideSearch;
  const { blocklist } = useShell().client;
  const { partner } = room;
  const ready = room.state === "ready";
  useDeliveryStatus(room);
  useFollowedPeople(room);

  useEffect(() => {
    if (!ready) return;
    if (room.partner) return void blocklist.refresh();
    if (room.isInfoStale) void room.refreshInfo();
    void room.alerts.refresh();
    void room.refreshSites();
    const timer = setInterval(() => document.hidden || void room.refreshSites(), SITES_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [room, ready, blocklist]);

  const toggleDetails = () => {
    if (besideSearch) navigate(withoutSearch(currentRoute()));
    setWantsDetails(!showsDetails);
  };
  const subtitle = room.topic || room.info?.description;
  const address = [partner?.site, partner?.jid].filter(Boolean).join(" · ");
  const Panel = partner ? ConversationDetails : Details;

  return (
    <>
      <section class="view" data-room={room.jid} data-state={room.state}>
        <Header title={room.name} subtitle={partner ? address : subtitle && <StyledLine text={subtitle} />}>
          <IconButton icon="search" label={t.searchHere} onClick={() => navigate(searchRoute({ within: room.jid }))} />
          <button class="people" title={t.details} aria-expanded={showsDetails} onClick={toggleDetails}>
            <Icon name={partner ? "info" : "people"} />
            {ready && !partner && room.members.total > 0 ? t.people(room.members.total) : t.details}
          </button>
        </Header>
        {partner ? <ConversationFacts room={room} /> : <Facts room={room} />}
        <PagingWarning room={room} />
        <AlertPanel room={room} />
        <Transcript room={room} linked={linked} onIntent={onIntent} />
        <Report place={room.jid} />
        <RoomComposer room={room} target={target} onIntent={onIntent} />
      </section>
      {showsDetails && <Panel room={room} onClose={() => setWantsDetails(false)} />}
    </>
  );
}

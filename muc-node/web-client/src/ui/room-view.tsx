// An open room: its header, transcript and message box.
import { useEffect, useState } from "preact/hooks";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Composer, type Intent } from "./composer";
import { Details } from "./details";
import { Header } from "./header";
import { Icon } from "./icon";
import { StyledLine } from "./styled";
import { Transcript } from "./transcript";
import { jumpToLatest } from "./scrolling";

const SITES_INTERVAL_MS = 15_000;
const MAX_HEADER_SITES = 3;

function Facts({ room }: { room: Room }) {
  const isHealthy = (state: string) => Number(state === "reachable" || state === "idle");
  const sites = [...room.sites].sort((a, b) => isHealthy(a.state) - isHealthy(b.state));
  return (
    <p class="facts">
      {sites.length > 0 && <span title={t.sharedHint}>{t.sharedWith}</span>}
      {sites.slice(0, MAX_HEADER_SITES).map(({ domain, state }) =>
        // Without a connection, the state is unknown.
        room.state === "ready" ? (
          <span key={domain} class="site" data-state={state}>
            {domain} · {t.siteStates.get(state)}
          </span>
        ) : (
          <span key={domain} class="site">
            {domain}
          </span>
        ),
      )}
      {sites.length > MAX_HEADER_SITES && <span>{t.andMore(sites.length - MAX_HEADER_SITES)}</span>}
      {room.info && (
        <span class="access">
          {room.info.membersOnly ? t.private : t.public} · {room.occupancy.archived ? t.archived : t.notArchived}
        </span>
      )}
    </p>
  );
}

export function RoomView({ room, linked }: { room: Room; linked?: string }) {
  const [intent, setIntent] = useState<Intent>();
  const [showsDetails, setShowsDetails] = useState(false);
  const { occupancy, typing } = room;
  const ready = room.state === "ready";

  useEffect(() => {
    if (!ready) return;
    if (!room.info) void room.refreshInfo();
    void room.refreshSites();
    const timer = setInterval(() => document.hidden || void room.refreshSites(), SITES_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [room, ready]);

  const send = (text: string) => {
    if (intent?.kind === "edit") {
      const { target, senderId, reply } = intent.message;
      room.send({ text, replaces: target ?? senderId, reply: reply && { id: reply.id, nick: "" } });
    } else {
      room.send({ text, reply: intent && { id: intent.message.id, nick: intent.message.nick } });
      jumpToLatest(room);
    }
  };
  const editLast = () => {
    const message = room.history.messages.findLast(
      (other) => room.isOwn(other) && other.kind === "text" && !other.removal,
    );
    if (message) setIntent({ kind: "edit", message });
  };
  const subtitle = room.topic || room.info?.description;

  return (
    <>
      <section class="view" data-room={room.jid} data-state={room.state}>
        <Header title={room.name} subtitle={subtitle && <StyledLine text={subtitle} />}>
          <button
            class="people"
            title={t.details}
            aria-expanded={showsDetails}
            onClick={() => setShowsDetails(!showsDetails)}
          >
            <Icon name="people" />
            {ready ? t.people(occupancy.occupants.size) : t.details}
          </button>
        </Header>
        <Facts room={room} />
        <Transcript room={room} linked={linked} onIntent={setIntent} />

        <Composer
          draftKey={room.jid}
          label={t.writeTo(room.name)}
          blocked={occupancy.self?.role === "visitor" ? t.readOnly : undefined}
          names={() =>
            [
              ...new Set([
                ...occupancy.occupants.keys(),
                ...room.history.messages.filter(({ kind }) => kind === "text").map(({ nick }) => nick),
              ]),
            ].filter((nick) => nick !== room.nick)
          }
          intent={intent}
          onIntentDone={() => setIntent(undefined)}
          onEditLast={editLast}
          onType={(text) => (text && ready ? typing.start() : typing.stop())}
          onSend={send}
        />
      </section>
      {showsDetails && <Details room={room} onClose={() => setShowsDetails(false)} />}
    </>
  );
}

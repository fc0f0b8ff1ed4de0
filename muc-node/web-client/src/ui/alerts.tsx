// A list of alerts with its buttons, at the top of a room, in the inbox, or as the card of a message.
import type { ComponentChildren } from "preact";
import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { href } from "../browser/route";
import { ACKNOWLEDGEMENT, isAcknowledgement } from "../state/acknowledgements";
import { type AlertList, FIRST_ROWS } from "../state/alert-list";
import { isGuest } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { formatAge, formatMoment, formatNames, summaryOf } from "../text/format";
import { type AlertRow, hasEnded, type Mark } from "../xmpp/alerts";
import { lookUp } from "../xmpp/archive";
import type { Entry } from "../xmpp/entry";
import type { Draft } from "../xmpp/outgoing";
import { Problem } from "./controls";
import { FormDialog } from "./dialogs/dialog";
import { useAction, useLoaded, useShell } from "./hooks";
import { Icon } from "./icon";
import { UnsentItem } from "./unsent";

const ROWS_PER_EXTENSION = 100;
/** A report that changes nothing causes no message, but it does change the time of the last report. */
const REFRESH_INTERVAL_MS = 60_000;

interface ButtonsProps {
  list: AlertList;
  /** Without a row, the buttons act on the whole list. */
  row?: AlertRow;
  tabIndex?: number;
}

function Buttons({ list, row, tabIndex }: ButtonsProps) {
  const { client, showDialog } = useShell();
  const { error, run } = useAction();
  const { paging, quiet, all, rows } = list.listing;
  const room = client.rooms.get(list.room);
  const scopes = row ? [row.id] : list.scope ? [list.scope] : all;
  if (isGuest(client.account.jid) || scopes.length === 0) return null;

  const label = row ? row.name || t.urgent : t.alertCount(list.open);
  const send = async (draft: Draft) => {
    // Only a person in the room can send. The outbox does so after the join, or shows why it cannot.
    const joining = room ? undefined : client.join({ jid: list.room });
    client.rooms.get(list.room)?.send(draft);
    await joining;
  };
  const mark = (kind: Mark["kind"]) => send({ text: "", mark: { kind, scopes, label } });
  const isOwn = row
    ? row.hasOwnAcknowledgement
    : paging + quiet === 0 && rows.some((other) => other.hasOwnAcknowledgement);
  // The author of an urgent message sees the reactions to it.
  const message = row?.urgent && row.message;
  const toggle = (event: Event) => {
    // The row is about to move.
    (event.currentTarget as HTMLElement).closest<HTMLElement>("article, .alerts")?.focus({ preventScroll: true });
    if (!message) return run(() => mark(isOwn ? "withdrawn" : "acknowledged"));
    const others = room?.ownReactions(message).filter((emoji) => !isAcknowledgement(emoji)) ?? [];
    run(() => send({ text: "", reaction: { id: message, emojis: isOwn ? others : [...others, ACKNOWLEDGEMENT] } }));
  };
  const closing = row ? t.closeAlert : t.closeAll;
  const close = () =>
    showDialog(
      <FormDialog title={closing} action={closing} danger onSubmit={() => mark("closed")}>
        <blockquote class="grow">{[label, row?.summary].filter(Boolean).join(": ")}</blockquote>
        <p>{t.closeAlertHint}</p>
      </FormDialog>,
    );
  const isWaiting = room?.outbox.items.some(
    ({ draft, held }) =>
      !held && (draft.reaction ? draft.reaction.id === message : draft.mark?.scopes.join() === scopes.join()),
  );
  const isPaging = row ? row.state === "paging" : paging > 0;
  const mayAcknowledge = row ? !(row.urgent && row.author === room?.nick) : isOwn || paging + quiet > 0;
  const [acknowledge, withdraw] = row ? [t.acknowledge, t.withdraw] : [t.acknowledgeAll, t.withdrawAll];
  const emphasis = isPaging && (!row || list.open === 1) ? "acknowledge primary danger" : "acknowledge";
  return (
    <div class="buttons">
      <Problem error={error} />
      {mayAcknowledge && (
        <button class={isOwn ? "withdraw" : emphasis} tabIndex={tabIndex} disabled={isWaiting} onClick={toggle}>
          {isOwn ? withdraw : acknowledge}
        </button>
      )}
      {room?.occupancy.self?.role !== "visitor" && (
        <button class="close" tabIndex={tabIndex} aria-haspopup="dialog" onClick={close}>
          {row ? t.close : t.closeAll}
        </button>
      )}
    </div>
  );
}

interface Props {
  list: AlertList;
  /** The most rows that appear at first. */
  first: number;
  /** The rows lead to their messages. */
  linked?: boolean;
  /** The message of `list`, for a person outside the room. */
  entry?: Entry;
  tabIndex?: number;
}

/** The room lists the text of an urgent message only while it is recent. */
function useSummary(list: AlertList, { urgent, message, summary }: AlertRow, entry?: Entry) {
  const { link, rooms, connected } = useShell().client;
  const room = rooms.get(list.room);
  const loaded = urgent
    ? (entry ??
      room?.inbox.pending.find(({ id }) => id === message)?.entry ??
      (room?.history.isStale ? undefined : room?.messageOf(message)))
    : undefined;
  const id = urgent && connected && !summary && !loaded && message;
  const { value } = useLoaded(
    useCallback(async () => (id ? (await lookUp(link, list.room, [id]))[0] : undefined), [link, list, id]),
  );
  const source = loaded ?? value;
  return source ? summaryOf(source) : summary;
}

function Row({ list, row, linked, entry, tabIndex }: Omit<Props, "first"> & { row: AlertRow }) {
  const { directory } = useShell().client;
  const { state, urgent, start, heard, message, paged, pagedCount, acknowledgedBy, closedBy } = row;
  const isOpen = !hasEnded(row);
  const name = row.name || directory.withSiteName(row.author);
  const summary = useSummary(list, row, entry);
  const Name = linked ? "a" : "b";
  return (
    <li class="alert" data-state={state}>
      <Name class="name" dir="auto" href={linked ? href({ room: list.room, message }) : undefined}>
        {name}
      </Name>
      <span class="state">
        {urgent && state === "paging" ? t.urgent : t.alertStates.get(state)}
        {isOpen && row.namesUser && <span class="badge mentions">{t.forYou}</span>}
      </span>
      {summary && (
        <p class={urgent ? "preview" : undefined} dir="auto">
          {summary}
        </p>
      )}
      <small>
        {row.sites.map((site) => (
          <bdi key={site} class="site-tag">
            {directory.siteName(site)}
          </bdi>
        ))}
        {start > 0 && <time title={formatMoment(start)}>{urgent ? formatAge(start) : t.began(formatAge(start))}</time>}
        {isOpen && !urgent && heard > 0 && <time title={formatMoment(heard)}>{t.lastReported(formatAge(heard))}</time>}
        {paged.length > 0 && (
          <span class="paged">{t.paged(formatNames(paged, Math.max(pagedCount, paged.length)))}</span>
        )}
        {state === "paging" && paged.length === 0 && list.listing.pageable === 0 && (
          <span class="unpaged">{t.nobodyPaged}</span>
        )}
        {acknowledgedBy.length > 0 && <span class="by">{t.acknowledgedBy(formatNames(acknowledgedBy))}</span>}
        {closedBy && <span class="by">{t.closedBy(formatNames([closedBy]))}</span>}
      </small>
      {/* A card's buttons are for its whole group, because the room's list has those of each alert. */}
      {isOpen && (linked || list.open === 1) && <Buttons list={list} row={row} tabIndex={tabIndex} />}
    </li>
  );
}

function Rows({ first, ...props }: Props) {
  const { list, tabIndex } = props;
  const [chosen, setLimit] = useState<number>();
  // Ended alerts stay folded.
  const limit = chosen ?? (Math.min(first, list.open) || 1);
  useEffect(() => list.show(limit), [list, limit]);
  const rows = list.listing.rows.slice(0, limit);
  return (
    <ul>
      {rows.map((row) => (
        <Row key={row.id} row={row} {...props} />
      ))}
      {list.total > rows.length && (
        <li>
          <button class="row more" tabIndex={tabIndex} onClick={() => setLimit(rows.length + ROWS_PER_EXTENSION)}>
            {t.showMore} ({list.total - rows.length})
          </button>
        </li>
      )}
    </ul>
  );
}

function Counts({ list }: { list: AlertList }) {
  const { paging, acknowledged, quiet, ended } = list.listing;
  const counts = { paging, acknowledged, quiet, ended };
  return (
    <span class="counts">
      {Object.entries(counts).map(
        ([state, count]) =>
          count > 0 && (
            <span key={state} data-state={state}>
              {t.alertStates.get(state)} <b>{count}</b>
            </span>
          ),
      )}
    </span>
  );
}

/** Keeps the ages and the times of the last reports current. */
function useRefresh(list: AlertList) {
  useEffect(() => {
    const timer = setInterval(() => {
      if (list.open > 0 && !document.hidden) void list.refresh();
    }, REFRESH_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [list]);
}

/** A list in a frame. `title` names its room. */
export function AlertGroup({ title, ...props }: Props & { title?: string }) {
  const { list, tabIndex } = props;
  const room = useShell().client.rooms.get(list.room);
  const isGroup = list.total > 1;
  return (
    // In a message, the focus belongs to the message.
    <div class="alerts" tabIndex={title ? -1 : undefined}>
      {(title || isGroup) && (
        <div class="alerts-head">
          {title && (
            <a class="place" href={href({ room: list.room })}>
              <Icon name={room?.partner ? "conversation" : "room"} />
              <bdi class="grow">{title}</bdi>
            </a>
          )}
          {isGroup && <Counts list={list} />}
          {list.open > 1 && <Buttons list={list} tabIndex={tabIndex} />}
        </div>
      )}
      {title && room?.outbox.marks.map((item) => <UnsentItem key={item.id} room={room} item={item} />)}
      <Rows {...props} />
    </div>
  );
}

export function RoomAlerts({ room, first }: { room: Room; first: number }) {
  useRefresh(room.alerts);
  return <AlertGroup list={room.alerts} title={room.label} first={first} linked />;
}

export function AlertPanel({ room }: { room: Room }) {
  const list = room.alerts;
  const [choice, setChoice] = useState<boolean>();
  // An acknowledgement must not fold the list under the user's hands.
  const hasPaged = useRef(false);
  hasPaged.current = list.open > 0 && (hasPaged.current || room.alerts.urgentCount > 0);
  useRefresh(list);
  if (list.open === 0) return null;
  const isExpanded = choice ?? hasPaged.current;
  return (
    <section class="alerts panel" aria-label={t.openAlerts} tabIndex={-1}>
      <div class="alerts-head">
        <button class="toggle" aria-expanded={isExpanded} onClick={() => setChoice(!isExpanded)}>
          <Icon name="forward" />
          <b>{t.openAlerts}</b>
          <Counts list={list} />
        </button>
        {isExpanded && list.open > 1 && <Buttons list={list} />}
      </div>
      {/* The transcript shows them too, but at its end. */}
      {!room.history.following && room.outbox.marks.map((item) => <UnsentItem key={item.id} room={room} item={item} />)}
      {isExpanded && <Rows list={list} first={FIRST_ROWS} linked />}
    </section>
  );
}

const FIRST_CARD_ROWS = 3;

/** `children` is the text of the message, which describes the alerts as they were. */
export function AlertCard(props: { list: AlertList; tabIndex: number; children: ComponentChildren }) {
  const { list, tabIndex, children } = props;
  if (list.total === 0) return <>{children}</>;
  return (
    <>
      <AlertGroup list={list} first={FIRST_CARD_ROWS} tabIndex={tabIndex} />
      <details class="original">
        <summary tabIndex={tabIndex}>
          <Icon name="forward" />
          {t.originalMessage}
        </summary>
        {children}
      </details>
    </>
  );
}

/** Returns a message's alerts, which follow the room's while the message is on the screen, and the message's ref. */
export function useAlertsOf(room: Room, { scope }: Entry) {
  const ref = useRef<HTMLElement>(null);
  const list = scope ? room.alerts.card(scope) : undefined;
  const isLive = room.state === "ready" && !list?.hasEnded;
  const { checkedAt } = room.alerts;
  useEffect(() => {
    if (!list || !isLive || !ref.current) return;
    const observer = new IntersectionObserver((changes) => {
      if (!changes.some(({ isIntersecting }) => isIntersecting)) return;
      observer.disconnect();
      void list.refresh();
    });
    observer.observe(ref.current);
    return () => observer.disconnect();
  }, [list, isLive, checkedAt]);
  return { list, ref };
}

// The messages from all rooms that concern the user, and that have not been on the screen.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { href } from "../browser/route";
import type { AlertList } from "../state/alert-list";
import type { Client } from "../state/client";
import type { Item } from "../state/inbox";
import type { OutsideMention } from "../state/outside-mentions";
import type { PrivateChat } from "../state/private-chats";
import type { Room } from "../state/room";
import { buildTranscript } from "../state/transcript";
import { t } from "../text/catalogue";
import { formatDate, summaryOf } from "../text/format";
import type { Entry } from "../xmpp/entry";
import { ignoreFailure } from "../xmpp/link";
import type { Person } from "../xmpp/people";
import { AlertGroup, RoomAlerts } from "./alerts";
import { Avatar } from "./avatar";
import { Problem, Shortened } from "./controls";
import { Header } from "./header";
import { arrowStep, useAction, useShell } from "./hooks";
import { Icon, IconButton } from "./icon";
import { PersonName } from "./person-name";
import { Outages } from "./site-links";
import { EndedLabel, UrgentLabel } from "./urgent";

const FIRST_ROWS = 30;
/** A storm in one room must not hide the other rooms. */
const FIRST_ALERTS_PER_ROOM = 5;
const MAX_PREVIEW_CHARACTERS = 400;

interface RowProps {
  link: string;
  entry?: Entry;
  /** By default the author of `entry`. */
  author?: Person;
  at?: number;
  /** The room's name. A private message has none. */
  place?: string;
  count?: number;
  onDone: () => unknown;
  /** A label beside the author. */
  children?: ComponentChildren;
}

function Row({ link, entry, author, at = entry?.at, place, count = 0, onDone, children }: RowProps) {
  const { client } = useShell();
  const { error, run } = useAction();
  const ref = useRef<HTMLDivElement>(null);
  const person = author ?? (entry && client.directory.person(entry.jid, entry.nick));
  const done = () => {
    const page = ref.current?.closest<HTMLElement>(".inbox");
    const links = [...(page?.querySelectorAll<HTMLElement>(".result") ?? [])];
    const index = links.findIndex((other) => other.parentElement === ref.current);
    (links[index + 1] ?? links[index - 1] ?? page)?.focus();
    run(onDone);
  };
  const text = entry ? summaryOf(entry).slice(0, MAX_PREVIEW_CHARACTERS) : client.connected ? t.loading : "…";
  return (
    <div class="inbox-row" ref={ref}>
      <a class="message result" href={link}>
        {person && <Avatar name={person.name} seed={person.jid} />}
        <div class="byline">
          {person && <PersonName person={person} />}
          {children}
          <span class="place">
            <Icon name={place ? "room" : "conversation"} />
            <bdi class="grow">{place ?? (count > 1 ? t.unread(String(count)) : t.private)}</bdi>
          </span>
          {at && <time class="time">{formatDate(entry?.writtenAt ?? at)}</time>}
        </div>
        <p class="preview" dir="auto">
          {entry?.reply && <Icon name="reply" />}
          {text}
        </p>
        <Problem error={error} />
      </a>
      {client.connected && <IconButton icon="close" label={t.markRead} onClick={done} />}
    </div>
  );
}

function MentionRow({ room, item }: { room: Room; item: Item }) {
  useEffect(() => {
    if (!item.entry) void room.inbox.load(room.inbox.pending.reverse());
  });
  return (
    <Row
      link={href({ room: room.jid, message: item.id })}
      entry={item.entry}
      at={item.at}
      place={room.partner ? undefined : room.name}
      onDone={() => room.inbox.see(item.id)}
    >
      {item.urgent && <UrgentLabel />}
    </Row>
  );
}

export function OutsideRow({ mention }: { mention: OutsideMention }) {
  const { client } = useShell();
  const { room, id, entry, roomName, alerts } = mention;
  // A room sends no edits to a person outside it.
  useEffect(() => {
    if (client.connected && mention.entry) void client.outsideMentions.refresh(mention);
  }, [client, client.connected, mention]);
  return (
    <Row
      link={href({ room, message: id })}
      entry={entry}
      place={roomName ?? "…"}
      onDone={() => client.outsideMentions.dismiss(mention)}
    >
      {alerts?.hasEnded && <EndedLabel list={alerts} />}
    </Row>
  );
}

export function OutsideAlerts({ mention }: { mention: OutsideMention & { alerts: AlertList } }) {
  const { alerts, roomName, entry } = mention;
  return <AlertGroup list={alerts} title={roomName} entry={entry} first={FIRST_ALERTS_PER_ROOM} linked />;
}

function ConversationRow({ room }: { room: Room }) {
  const { history } = room;
  const needsLoad = room.state === "ready" && !history.atEnd;
  useEffect(() => {
    if (needsLoad) history.loadLatest().catch(ignoreFailure);
  }, [history, needsLoad]);
  return (
    <Row
      link={href({ room: room.jid })}
      entry={
        history.atEnd ? history.messages.findLast((message) => room.notifier.weigh(message) !== "none") : undefined
      }
      count={room.unread.count}
      onDone={() => room.clearInbox()}
    />
  );
}

function PrivateChatRow({ chat }: { chat: PrivateChat }) {
  const { privateChats } = useShell().client;
  const newest = buildTranscript(chat.entries).findLast(({ author }) => author === chat.person);
  return (
    <Row
      link={href({ room: chat.room, person: chat.person })}
      entry={newest?.removal ? { ...newest, text: t.deleted } : newest}
      author={privateChats.partnerOf(chat)}
      count={chat.unread}
      onDone={() => privateChats.markRead(chat)}
    />
  );
}

function sectionsOf({ sortedRooms, privateChats, outsideMentions }: Client) {
  const alerts = [
    ...outsideMentions.open.map((mention) => ({
      paging: mention.alerts.listing.paging,
      row: <OutsideAlerts key={mention.room + mention.id} mention={mention} />,
    })),
    ...sortedRooms
      .filter((room) => room.alerts.open + room.outbox.marks.length > 0)
      .map((room) => ({
        paging: room.alerts.urgentCount,
        row: <RoomAlerts key={room.jid} room={room} first={FIRST_ALERTS_PER_ROOM} />,
      })),
  ].sort((a, b) => Math.sign(b.paging) - Math.sign(a.paging));
  // One row stands for the unread messages of a conversation.
  const conversations = sortedRooms.filter((room) => room.partner && room.unread.count > room.listed.length);
  const inside = sortedRooms
    .filter((room) => !conversations.includes(room))
    .flatMap((room) => {
      const { inbox, listed } = room;
      const items = inbox.pending.filter((item) => !listed.includes(item));
      return items.map((item) => ({
        at: item.at,
        row: <MentionRow key={room.jid + item.id} room={room} item={item} />,
      }));
    });
  const outside = outsideMentions.plain.map((mention) => ({
    at: mention.entry?.at ?? 0,
    row: <OutsideRow key={mention.room + mention.id} mention={mention} />,
  }));
  const mentions = [...inside, ...outside].sort((a, b) => a.at - b.at).reverse();
  const chats = privateChats.all.filter(({ unread }) => unread > 0);
  return [
    { title: t.openAlerts, rows: alerts.map(({ row }) => row) },
    {
      title: t.privateMessages,
      rows: [
        ...conversations.map((room) => <ConversationRow key={room.jid} room={room} />),
        ...chats.map((chat) => <PrivateChatRow key={chat.room + chat.person} chat={chat} />),
      ],
    },
    { title: t.mentionsAndReplies, rows: mentions.map(({ row }) => row) },
  ].filter(({ rows }) => rows.length > 0);
}

function moveFocus(event: KeyboardEvent) {
  if (!arrowStep(event) || event.altKey) return;
  event.preventDefault();
  const links = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>(".result, .name")];
  const index = links.findIndex((link) => link.parentElement?.contains(document.activeElement));
  links[index + arrowStep(event)]?.focus();
}

export function InboxView() {
  const { client } = useShell();
  const { sortedRooms, privateChats, connected, inboxCount } = client;
  const ref = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => ref.current?.focus(), []);
  const clear = () => {
    ref.current?.focus();
    for (const chat of privateChats.all) privateChats.markRead(chat);
    for (const mention of client.outsideMentions.plain) client.outsideMentions.dismiss(mention);
    for (const room of sortedRooms) if (room.addressed > 0) room.clearInbox();
  };
  const incomplete = sortedRooms.filter((room) => !room.partner && (room.inbox.unlisted > 0 || room.unread.isTooDeep));
  const isLoading =
    !connected ||
    sortedRooms.some(({ state, alerts }) => state !== "refused" && (state !== "ready" || alerts.isOutdated));
  const sections = sectionsOf(client);
  return (
    <section class="view">
      <Header title={t.inbox} subtitle={inboxCount > 0 && t.unread(String(inboxCount))}>
        {inboxCount > 0 && (
          <button disabled={!connected} onClick={clear}>
            {t.clearInbox}
          </button>
        )}
      </Header>
      <Outages />
      <div class="page inbox stack" ref={ref} role="region" aria-label={t.inbox} tabIndex={-1} onKeyDown={moveFocus}>
        {sections.map(({ title, rows }) => (
          <section key={title} class="stack">
            <h2>{title}</h2>
            <Shortened items={rows} limit={FIRST_ROWS}>
              {(row) => row}
            </Shortened>
          </section>
        ))}
        {incomplete.length > 0 && <small>{t.olderMentions(incomplete.map(({ name }) => name).join(", "))}</small>}
        <div role="status">
          {inboxCount + sections.length === 0 && (
            <div class="edge welcome">
              <Icon name="inbox" />
              <h2>{isLoading ? t.loading : t.inboxEmpty}</h2>
              <p>{t.inboxHint}</p>
            </div>
          )}
        </div>
      </div>
    </section>
  );
}

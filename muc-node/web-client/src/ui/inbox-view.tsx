// The messages from all rooms that concern the user, and that have not been on the screen.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { href } from "../browser/route";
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
import { ACKNOWLEDGEMENT, AcknowledgeButton } from "./acknowledgement";
import { Avatar } from "./avatar";
import { Problem, Shortened } from "./controls";
import { Header } from "./header";
import { arrowStep, useAction, useShell } from "./hooks";
import { Icon, IconButton } from "./icon";
import { PersonName } from "./person-name";
import { UrgentLabel } from "./urgent";

const FIRST_ROWS = 30;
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
  urgent?: boolean;
  onDone: () => unknown;
  /** A button beside the message. */
  children?: ComponentChildren;
}

function Row({ link, entry, author, at = entry?.at, place, count = 0, urgent, onDone, children }: RowProps) {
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
    <div class={urgent ? "inbox-row urgent" : "inbox-row"} ref={ref}>
      <a class="message result" href={link}>
        {person && <Avatar name={person.name} seed={person.jid} />}
        <div class="byline">
          {person && <PersonName person={person} />}
          {urgent && <UrgentLabel />}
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
      {children}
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
      urgent={item.urgent}
      place={room.partner ? undefined : room.name}
      onDone={() => room.inbox.dismiss(item.id)}
    >
      {item.urgent && item.entry && <AcknowledgeButton room={room} message={{ ...item.entry, id: item.id }} />}
    </Row>
  );
}

export function OutsideRow({ mention }: { mention: OutsideMention }) {
  const { client } = useShell();
  const { room: jid, id, entry, roomName } = mention;
  // Only a person in the room can react. The outbox sends the reaction after the join, or shows why it cannot.
  const acknowledge = () => {
    client.join({ jid }).catch((error: unknown) => client.report(error, jid));
    client.rooms.get(jid)?.send({ text: "", reaction: { id, emojis: [ACKNOWLEDGEMENT] } });
  };
  return (
    <Row
      link={href({ room: jid, message: id })}
      entry={entry}
      urgent={entry?.urgent}
      place={roomName ?? "…"}
      onDone={() => client.outsideMentions.dismiss(mention)}
    >
      {entry?.urgent && client.connected && (
        <button class="acknowledge primary danger" onClick={acknowledge}>
          {t.acknowledge}
        </button>
      )}
    </Row>
  );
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
      entry={history.atEnd ? history.messages.findLast((message) => room.weigh(message) !== "none") : undefined}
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
  // One row stands for the unread messages of a conversation, unless all of them are urgent.
  const conversations = sortedRooms.filter((room) => room.partner && room.unread.count > room.inbox.urgent.length);
  const inside = sortedRooms.flatMap((room) =>
    (conversations.includes(room) ? room.inbox.urgent : room.inbox.pending).map((item) => ({
      at: item.at,
      urgent: item.urgent,
      row: <MentionRow key={room.jid + item.id} room={room} item={item} />,
    })),
  );
  const outside = outsideMentions.all.map((mention) => ({
    at: mention.entry?.at ?? 0,
    urgent: !!mention.entry?.urgent,
    row: <OutsideRow key={mention.room + mention.id} mention={mention} />,
  }));
  const all = [...inside, ...outside].sort((a, b) => a.at - b.at).reverse();
  const rowsOf = (isUrgent: boolean) => all.filter(({ urgent }) => urgent === isUrgent).map(({ row }) => row);
  const chats = privateChats.all.filter(({ unread }) => unread > 0);
  return [
    { title: t.urgent, rows: rowsOf(true) },
    {
      title: t.privateMessages,
      rows: [
        ...conversations.map((room) => <ConversationRow key={room.jid} room={room} />),
        ...chats.map((chat) => <PrivateChatRow key={chat.room + chat.person} chat={chat} />),
      ],
    },
    { title: t.mentionsAndReplies, rows: rowsOf(false) },
  ].filter(({ rows }) => rows.length > 0);
}

function moveFocus(event: KeyboardEvent) {
  if (!arrowStep(event) || event.altKey) return;
  event.preventDefault();
  const links = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>(".result")];
  const index = links.findIndex((link) => link.parentElement?.contains(document.activeElement));
  links[index + arrowStep(event)]?.focus();
}

export function InboxView() {
  const { client } = useShell();
  const { sortedRooms, privateChats, connected, inboxCount } = client;
  const { busy, error, run } = useAction();
  const ref = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => ref.current?.focus(), []);
  const clear = () => {
    ref.current?.focus();
    for (const chat of privateChats.all) privateChats.markRead(chat);
    for (const mention of client.outsideMentions.all) client.outsideMentions.dismiss(mention);
    return Promise.all(sortedRooms.filter((room) => room.addressed > 0).map((room) => room.clearInbox()));
  };
  const incomplete = sortedRooms.filter((room) => !room.partner && (room.inbox.unlisted > 0 || room.unread.isTooDeep));
  const isLoading = !connected || sortedRooms.some(({ state }) => state === "waiting" || state === "entering");
  return (
    <section class="view">
      <Header title={t.inbox} subtitle={inboxCount > 0 && t.unread(String(inboxCount))}>
        {inboxCount > 0 && (
          <button disabled={busy || !connected} onClick={() => run(clear)}>
            {t.clearInbox}
          </button>
        )}
      </Header>
      <div class="page inbox stack" ref={ref} role="region" aria-label={t.inbox} tabIndex={-1} onKeyDown={moveFocus}>
        <Problem error={error} />
        {sectionsOf(client).map(({ title, rows }) => (
          <section key={title} class="stack">
            <h2>{title}</h2>
            <Shortened items={rows} limit={FIRST_ROWS}>
              {(row) => row}
            </Shortened>
          </section>
        ))}
        {incomplete.length > 0 && <small>{t.olderMentions(incomplete.map(({ name }) => name).join(", "))}</small>}
        <div role="status">
          {inboxCount === 0 && (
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

// A room's messages, with the dividers between them.
import { Fragment } from "preact";
import { useMemo } from "preact/hooks";
import { shortcutLetter } from "../browser/keyboard";
import { navigate } from "../browser/route";
import { isRemote } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { formatDay, formatTime } from "../text/format";
import { isEvent } from "../xmpp/entry";
import { Avatar } from "./avatar";
import type { Intent } from "./composer";
import { Invite } from "./dialogs/invite";
import { arrowStep, useShell, useWindowEvent } from "./hooks";
import { Icon } from "./icon";
import { Memo } from "./memo";
import { RoomMessage } from "./message";
import { Notice } from "./notice";
import { arrange } from "./rows";
import { jumpToLatest, useScrolling } from "./scrolling";
import { Unsent } from "./unsent";

function Welcome({ room }: { room: Room }) {
  const { client, showDialog } = useShell();
  const { partner, info } = room;
  const hint = isRemote(client.account, partner?.jid) ? t.remoteConversationHint : t.conversationHint;
  return (
    <div class="edge welcome">
      <Avatar name={room.name} seed={partner?.jid} />
      <h2>{room.label}</h2>
      <p>{partner ? hint : t.beginning}</p>
      {!partner && (room.isAdmin || info?.anyoneInvites) && (
        <button onClick={() => showDialog(<Invite room={room} />)}>{t.invitePeople}</button>
      )}
    </div>
  );
}

function moveFocus(event: KeyboardEvent) {
  if (!arrowStep(event) || event.altKey) return;
  event.preventDefault();
  const articles = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>("article, .notice summary")];
  const index = articles.findIndex((article) => article.contains(document.activeElement));
  (index < 0 ? articles.at(-1) : articles[index + arrowStep(event)])?.focus();
}

function firstUnread(room: Room, readUpTo: string) {
  const { entries, messages } = room.history;
  const index = entries.findIndex((entry) => entry.id === readUpTo);
  const first = index < 0 ? undefined : entries.slice(index + 1).find((entry) => room.notifier.weigh(entry) !== "none");
  return first && messages.findLast(({ versions }) => versions.includes(first.id))?.id;
}

function NextMention({ count, onClick }: { count: number; onClick: () => void }) {
  useWindowEvent("keydown", (event) => {
    if (shortcutLetter(event) !== "j" || event.shiftKey || document.querySelector("dialog")) return;
    event.preventDefault();
    onClick();
  });
  return (
    <button class="next-mention primary" aria-keyshortcuts="Control+J" onClick={onClick}>
      {t.nextMention}
      {count > 1 && ` (${count})`}
    </button>
  );
}

interface Props {
  room: Room;
  linked?: string;
  /** A message keeps the function that it was first drawn with. */
  onIntent: (intent: Intent) => void;
}

export function Transcript(props: Props) {
  return (
    <Memo inputs={[props.room.context.revision, props.linked]}>
      <Timeline {...props} />
    </Memo>
  );
}

function Timeline({ room, linked, onIntent }: Props) {
  const { ref, scroller } = useScrolling(room, linked);
  const { messages, atStart, following } = room.history;
  const unreadId = firstUnread(room, scroller.readUpTo);
  const byId = useMemo(
    () => new Map(messages.flatMap((message) => message.versions.map((id) => [id, message] as const))),
    [messages],
  );
  const linkedMessage = linked && byId.get(room.history.shownFor(linked));
  const { pending } = room.inbox;
  const showNextMention = () => {
    const message = pending[0]?.id;
    if (message === linked) scroller.open(message).catch(() => (scroller.opened = true));
    else navigate({ room: room.jid, message });
  };
  const rows = useMemo(() => arrange(messages), [messages]);
  return (
    <>
      <div
        class="transcript"
        ref={ref}
        role="log"
        aria-label={t.messages}
        aria-live={following && scroller.opened ? "polite" : "off"}
        tabIndex={0}
        onKeyDown={moveFocus}
        onScroll={(event) => scroller.onScroll(event.currentTarget)}
      >
        {atStart && messages.length === 0 && !room.hasUnsent ? (
          <Welcome room={room} />
        ) : (
          <p class="edge">{atStart ? t.beginning : room.context.link.online ? t.loading : t.olderOffline}</p>
        )}
        {rows.map(({ message, day, startsDay, late, backlog, grouped }) => (
          <Fragment key={message.id}>
            {startsDay && <p class="divider">{formatDay(day)}</p>}
            {message.id === unreadId && <p class="divider new">{t.newMessages}</p>}
            {backlog && (
              <p class="backlog">
                <Icon name="clock" />
                {t.arrivedLate(backlog, formatTime(message.at))}
              </p>
            )}
            {isEvent(message) ? (
              <Notice room={room} message={message} />
            ) : (
              <RoomMessage
                room={room}
                message={message}
                original={byId.get(message.reply?.id ?? "")}
                grouped={grouped && message.id !== unreadId && linkedMessage !== message}
                late={late}
                linked={linkedMessage === message}
                onIntent={onIntent}
              />
            )}
          </Fragment>
        ))}
        <Unsent room={room} />
      </div>
      <div class="activity">
        <p class="grow">
          {room.state === "ready" ? room.typing.nicks.length > 0 && t.typing(room.typing.nicks) : room.refusal?.message}
        </p>
        <p role="status">{room.unread.held && t.markedUnread}</p>
        {pending.length > 0 && room.state === "ready" && !room.unread.held && (
          <NextMention count={pending.length} onClick={showNextMention} />
        )}
        {!following && (
          <button class="jump" onClick={() => jumpToLatest(room)}>
            <Icon name="down" />
            {t.jumpToLatest}
          </button>
        )}
      </div>
    </>
  );
}

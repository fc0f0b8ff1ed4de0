// A room's messages, with the dividers between them.
import { Fragment } from "preact";
import { useMemo, useRef } from "preact/hooks";
import { isRemote } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { formatDay, formatTime } from "../text/format";
import { isEvent } from "../xmpp/entry";
import { Activity } from "./activity";
import { Avatar } from "./avatar";
import type { Intent } from "./composer";
import { Invite } from "./dialogs/invite";
import { useShell } from "./hooks";
import { Icon } from "./icon";
import { Memo } from "./memo";
import { inputsOf, RoomMessage } from "./message";
import { Notice } from "./notice";
import { arrange, type Row } from "./rows";
import { useScrolling } from "./scrolling";
import { moveSelection, useKeptFocus } from "./selection";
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
  const { client } = useShell();
  const { ref, scroller } = useScrolling(room, linked);
  const barRef = useRef<HTMLDivElement>(null);
  useKeptFocus(ref, barRef);
  const { messages, atStart, following } = room.history;
  const lastRows = useRef<Row[]>(undefined);
  const rows = useMemo(() => (lastRows.current = arrange(messages, lastRows.current)), [messages]);
  const linkedId = linked && (room.history.find(linked)?.id ?? scroller.linked);
  return (
    <>
      <div
        class="transcript"
        ref={ref}
        role="log"
        aria-label={t.messages}
        aria-live={following && scroller.opened ? "polite" : "off"}
        tabIndex={0}
        onKeyDown={moveSelection}
        onClick={({ target }) => (target as Element).closest("summary, [aria-expanded]") && scroller.onToggle()}
        onScroll={(event) => scroller.onScroll(event.currentTarget)}
      >
        {atStart && messages.length === 0 && !room.hasUnsent ? (
          <Welcome room={room} />
        ) : (
          <p class="edge">{atStart ? t.beginning : room.context.link.online ? t.loading : t.olderOffline}</p>
        )}
        {rows.map(({ message, day, startsDay, late, backlog, grouped }) => {
          const isFirstUnread = message.id === scroller.divider;
          const isLinked = message.id === linkedId;
          const isGrouped = grouped && !isFirstUnread && !isLinked;
          return (
            <Fragment key={message.id}>
              {startsDay && <p class="divider">{formatDay(day)}</p>}
              {isFirstUnread && <p class="divider new">{t.newMessages}</p>}
              {backlog && (
                <p class="backlog">
                  <Icon name="clock" />
                  {t.arrivedLate(backlog, formatTime(message.at))}
                </p>
              )}
              {isEvent(message) ? (
                <Notice room={room} message={message} />
              ) : (
                <Memo inputs={[client.revision, isGrouped, late, isLinked, ...inputsOf(room, message)]}>
                  <RoomMessage
                    room={room}
                    message={message}
                    grouped={isGrouped}
                    late={late}
                    linked={isLinked}
                    onIntent={onIntent}
                  />
                </Memo>
              )}
            </Fragment>
          );
        })}
        <Unsent room={room} />
      </div>
      <Activity room={room} scroller={scroller} linked={linked} barRef={barRef} />
    </>
  );
}

// One message, with its reactions and the actions on it.
import { useRef, useState } from "preact/hooks";
import { href } from "../browser/route";
import { ACKNOWLEDGEMENT } from "../state/acknowledgements";
import { labelOf } from "../state/people";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { foldCase } from "../text/words";
import { formatMoment, formatTime, formatTimeOn, summaryOf } from "../text/format";
import { isPage } from "../xmpp/entry";
import { Acknowledgements } from "./acknowledgement";
import { AlertCard, useAlertsOf } from "./alerts";
import { Avatar } from "./avatar";
import type { Intent } from "./composer";
import { DeliveryDialog, DeliveryMark } from "./delivery";
import { EmojiButton } from "./dialogs/emoji-picker";
import { Person } from "./dialogs/person";
import { DeleteMessage } from "./dialogs/room-actions";
import { FileCard } from "./file";
import { useShell } from "./hooks";
import { Icon, IconButton } from "./icon";
import { MessageText } from "./message-text";
import { PersonName } from "./person-name";
import { PendingEdit } from "./unsent";
import { EndedLabel, UrgentLabel } from "./urgent";

const QUICK_REACTIONS = ["👍", "✅", "🎉"];

const isAcknowledgeable = (message: Message) => isPage(message) && message.stored;

function occupantOf(room: Room, { nick, author }: Message) {
  const holder = room.occupancy.occupants.get(nick);
  return holder?.id === author ? holder : undefined;
}

/** What a message's row shows of the room's state. A row that shows more of it follows each change of the room. */
export function inputsOf(room: Room, message: Message) {
  const { files, scope, urgent, mentioned } = message;
  const isPending = room.outbox.editOf(message) ?? room.delivery.of(message).mark;
  const followsRoom = files || scope || urgent || isPending || (mentioned?.length && room.isShared);
  const roomFacts = [room.state, room.ownId, room.nick, room.isModerator, room.isShared];
  return [message, occupantOf(room, message)?.avatar, followsRoom ? room.context.revision : 0, ...roomFacts];
}

function AddReaction({ room, message, tabIndex }: { room: Room; message: Message; tabIndex?: number }) {
  return <EmojiButton label={t.react} tabIndex={tabIndex} onPick={(emoji) => room.toggleReaction(message, emoji)} />;
}

function Reactions({ room, message, tabIndex }: { room: Room; message: Message; tabIndex: number }) {
  const reactions = [...message.reactions.values()];
  const emojis = [...new Set(reactions.flatMap((reaction) => reaction.emojis ?? []))];
  const repeatsAcknowledgements =
    isAcknowledgeable(message) && emojis.join() === ACKNOWLEDGEMENT && !message.reactions.has(message.author);
  if (emojis.length === 0 || repeatsAcknowledgements) return null;
  return (
    <div class="reactions">
      {emojis.map((emoji) => {
        const authors = reactions.filter((reaction) => reaction.emojis?.includes(emoji));
        const label = t.reactedBy(
          emoji,
          authors.map((author) => labelOf(room.authorOf(author))),
        );
        return (
          <button
            key={emoji}
            tabIndex={tabIndex}
            title={label}
            aria-label={label}
            aria-pressed={authors.some((author) => room.isOwn(author))}
            onClick={() => room.toggleReaction(message, emoji)}
          >
            {emoji} {authors.length}
          </button>
        );
      })}
      <AddReaction room={room} message={message} tabIndex={-1} />
    </div>
  );
}

interface ActionProps {
  room: Room;
  message: Message;
  onIntent: (intent: Intent) => void;
}

function Actions({ room, message, onIntent }: ActionProps) {
  const { showDialog } = useShell();
  const ref = useRef<HTMLDivElement>(null);
  const isOwn = room.isOwn(message);
  const markUnread = () =>
    void room.unread.markUnread(message.id).catch((error: unknown) => room.context.report(error, room.jid));
  const confirmDeletion = () => {
    // The buttons may be gone when the dialog returns the focus.
    ref.current?.closest("article")?.focus({ preventScroll: true });
    showDialog(<DeleteMessage room={room} message={message} />);
  };
  return (
    // Safari does not focus a clicked button, so the default would take the focus from the message.
    <div ref={ref} class="actions" onMouseDown={(event) => event.preventDefault()}>
      {QUICK_REACTIONS.map((emoji) => (
        <button
          key={emoji}
          class="icon quick"
          title={t.reactWith(emoji)}
          onClick={() => room.toggleReaction(message, emoji)}
        >
          {emoji}
        </button>
      ))}
      <AddReaction room={room} message={message} />
      <IconButton icon="reply" label={t.reply} onClick={() => onIntent({ kind: "reply", message })} />
      {!isOwn && room.occupancy.archived && room.state === "ready" && (
        <IconButton icon="unread" label={t.markUnread} onClick={markUnread} />
      )}
      {isOwn && room.isShared && (
        <IconButton
          icon="info"
          label={t.deliveryStatus}
          onClick={() => showDialog(<DeliveryDialog room={room} message={message} />)}
        />
      )}
      {isOwn && <IconButton icon="edit" label={t.edit} onClick={() => onIntent({ kind: "edit", message })} />}
      {(isOwn || room.isModerator) && <IconButton icon="trash" label={t.delete} onClick={confirmDeletion} />}
    </div>
  );
}

interface Props extends ActionProps {
  grouped: boolean;
  late: boolean;
  linked: boolean;
}

export function RoomMessage({ room, message, grouped, late, linked, onIntent }: Props) {
  const { client, showDialog } = useShell();
  const [hovered, setHovered] = useState(false);
  const [focused, setFocused] = useState(false);
  const { id, nick, at, writtenAt = at, reply, quoted } = message;
  const occupant = occupantOf(room, message);
  const person = room.authorOf(message);
  const showProfile = () =>
    showDialog(
      <Person room={room} person={occupantOf(room, message) ?? { id: message.author, nick, jid: person.jid }} />,
    );
  // The header of a conversation already names the site, unless that is all that tells its two people apart.
  const omitsSite =
    room.partner &&
    foldCase(person.name) !== foldCase(room.authorOf({ jid: client.account.jid, nick: room.nick }).name);
  const author = <PersonName person={omitsSite ? { ...person, site: "" } : person} />;
  // The arrow keys select a message, and Tab then reaches its controls.
  const tabIndex = focused ? 0 : -1;
  const { list, ref } = useAlertsOf(room, message);
  const isUrgent = message.isCard ? !!list?.listing.paging : isPage(message) && !list?.hasEnded;
  const emphasis = isUrgent ? "urgent" : !message.urgent && room.notifier.weigh(message) === "mention" && "mention";
  const marks = (
    <>
      <PendingEdit room={room} message={message} tabIndex={tabIndex} />
      <DeliveryMark room={room} message={message} tabIndex={tabIndex} />
    </>
  );
  const isCard = list && message.isCard;
  const text = (
    <MessageText message={message} room={room} tabIndex={tabIndex} linked={linked} marks={!isCard && marks}>
      {message.files?.map((file) => (
        <FileCard key={file.id} room={room} file={file} tabIndex={tabIndex} />
      ))}
    </MessageText>
  );
  const classes = ["message", grouped && "grouped", late && "late", linked && "linked", emphasis];
  return (
    <article
      ref={ref}
      data-id={id}
      class={classes.filter(Boolean).join(" ")}
      tabIndex={-1}
      onPointerEnter={(event) => setHovered(event.pointerType === "mouse")}
      onPointerLeave={() => setHovered(false)}
      onFocusIn={() => setFocused(true)}
      onFocusOut={(event) =>
        setFocused(
          !!document.querySelector("dialog") || event.currentTarget.contains(event.relatedTarget as Node | null),
        )
      }
    >
      {!grouped && <Avatar name={person.name} seed={person.jid} jid={`${room.jid}/${nick}`} hash={occupant?.avatar} />}
      <header>
        {!grouped && !room.partner ? (
          <button class="plain" tabIndex={tabIndex} onClick={showProfile}>
            {author}
          </button>
        ) : (
          author
        )}
        <a
          class="time"
          tabIndex={tabIndex}
          href={href({ room: room.jid, message: id })}
          title={late ? t.writtenAndArrived(formatMoment(writtenAt), formatMoment(at)) : formatMoment(writtenAt)}
        >
          {late && !grouped ? formatTimeOn(writtenAt, at) : formatTime(writtenAt)}
        </a>
        {isUrgent && <UrgentLabel />}
        {list?.hasEnded && <EndedLabel list={list} />}
      </header>
      {reply && (
        <a class="quote" tabIndex={tabIndex} href={href({ room: room.jid, message: reply.id })}>
          <Icon name="reply" />
          {quoted && <bdi>{labelOf(room.authorOf(quoted))}</bdi>}
          <span class="grow">{quoted ? summaryOf(quoted) || t.deleted : t.earlierMessage}</span>
        </a>
      )}
      {isCard ? (
        <AlertCard list={list} tabIndex={tabIndex}>
          {text}
        </AlertCard>
      ) : (
        text
      )}
      {isCard && marks}
      {isAcknowledgeable(message) && <Acknowledgements room={room} message={message} tabIndex={tabIndex} />}
      <Reactions room={room} message={message} tabIndex={tabIndex} />
      {(hovered || focused) && !message.removal && <Actions room={room} message={message} onIntent={onIntent} />}
    </article>
  );
}

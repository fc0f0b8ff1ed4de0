// A notice of the room, a change of topic or a hand-over: one line, with details on request.
import { labelOf } from "../state/people";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { formatMoment, formatNames, formatTime } from "../text/format";
import { wordNotice } from "../text/notices";
import { Invite } from "./dialogs/invite";
import { useShell } from "./hooks";
import { Icon } from "./icon";
import { StyledLine } from "./styled";

const GOOD_NEWS = ["restored", "reattached", "recovered", "standby", "late", "published"];
/** The notices whose first fact decides whether they are good news. */
const MIXED_NEWS = ["sites", "unheard"];

/** A scheduler's hand-over has this author, which is no person. */
const SCHEDULER_NICK = "On call";

function wordHandOver(room: Room, message: Message, person: string) {
  if (message.nick === SCHEDULER_NICK) return person ? t.isOnCall(formatNames([person])) : t.nobodyOnCall;
  const author = formatNames([labelOf(room.authorOf(message))]);
  if (!person) return t.endedOnCall(author);
  return person === message.nick ? t.tookOver(author) : t.handedOver(author, formatNames([person]));
}

export function Notice({ room, message }: { room: Room; message: Message }) {
  const { client, showDialog } = useShell();
  const { directory } = client;
  const { kind, jid, nick, text, notice = "", onCall, writtenAt } = message;
  const at = writtenAt ?? message.at;
  const time = <time title={formatMoment(at)}>{formatTime(at)}</time>;
  if (onCall !== undefined) {
    return (
      <p class="notice hand-over" data-id={message.id}>
        <Icon name="bell" />
        {wordHandOver(room, message, onCall)} {time}
      </p>
    );
  }
  const { headline, details } =
    kind === "topic"
      ? { headline: t.topicSet(labelOf(directory.person(jid, nick)), text), details: [] }
      : wordNotice(message, (site) => directory.siteName(site));
  const isGood = GOOD_NEWS.includes(MIXED_NEWS.includes(notice) ? (message.facts?.[0]?.type ?? "") : notice);
  const attributes = { class: notice && !isGood ? "notice warning" : "notice", "data-type": message.notice };
  const line = (
    <>
      <Icon name={isGood ? "check" : "info"} />
      <StyledLine text={headline} tabIndex={-1} /> {time}
      {notice === "outsiders" && room.mayInvite && (
        <button onClick={() => showDialog(<Invite room={room} name={message.facts?.[0]?.user} />)}>{t.invite}</button>
      )}
    </>
  );
  if (details.length === 0) return <p {...attributes}>{line}</p>;
  return (
    <details {...attributes}>
      {/* The arrow keys reach it, as they reach a message. */}
      <summary tabIndex={-1} title={t.details}>
        {line}
      </summary>
      {details.map((detail) => (
        <p key={detail}>{detail}</p>
      ))}
    </details>
  );
}

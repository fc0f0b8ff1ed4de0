// Decides where a transcript has dividers, and which messages share a heading.
import type { Message } from "../state/transcript";
import { isSameDay } from "../text/format";
import { isEvent } from "../xmpp/entry";

/** A heading covers messages within this time of its own. */
const GROUP_INTERVAL_MS = 5 * 60_000;
/** With this many short messages under a heading, a phone's screen still shows one. */
const MAX_GROUP_MESSAGES = 10;

export interface Row {
  message: Message;
  /** A time on the day under which the message appears. */
  day: number;
  startsDay: boolean;
  /** The room had moved on when the message arrived. */
  late: boolean;
  /** Set in the first row of a backlog: the number of its messages. */
  backlog?: number;
  /** The message appears under the heading of the previous one. */
  grouped: boolean;
}

const writtenAt = (message: Message) => message.writtenAt ?? message.at;

const isSoonAfter = (a: Message, b: Message) => Math.abs(writtenAt(b) - writtenAt(a)) < GROUP_INTERVAL_MS;

/** A caption and each of its files travel as separate messages, and appear as one. */
const isAttachment = ({ files, text }: Message) => !!files && !text;

function continues(previous: Message, message: Message) {
  if (previous.kind !== "text" || isEvent(previous) || message.reply) return false;
  if ([previous, message].some(({ urgent, scope }) => urgent || scope)) return false;
  if ((previous.files || message.files) && !isAttachment(message)) return false;
  return (
    previous.author === message.author &&
    previous.nick === message.nick &&
    isSoonAfter(previous, message) &&
    isSameDay(writtenAt(previous), writtenAt(message))
  );
}

/**
 * A long run keeps the headings that it has in `earlier`, so that loading or dropping a page moves nothing.
 *
 * Delayed messages that precede everything else are the history that a room received when it joined another site.
 * Nobody here was waiting for them, so they are not late.
 */
export function arrange(messages: readonly Message[], earlier: Row[] = []) {
  const wasGrouped = new Map(earlier.map(({ message, grouped }) => [message.id, grouped]));
  const rows: Row[] = [];
  let group: Message[] = [];
  let isHistory = true;
  /** Messages from this site can appear between those of a backlog. A notice ends it. */
  let backlog: { first: Row; lastArrival: number } | undefined;
  for (const message of messages) {
    const previous = rows.at(-1);
    if (!message.writtenAt && message.kind !== "topic") isHistory = false;
    const late = !isHistory && !!message.writtenAt && message.kind !== "topic" && message.kind !== "notice";
    const day = late ? message.at : writtenAt(message);
    const startsDay = !previous || !isSameDay(previous.day, day);
    const row: Row = { message, day, startsDay, late, grouped: false };
    if (message.kind === "notice" || message.at - (backlog?.lastArrival ?? 0) > GROUP_INTERVAL_MS) backlog = undefined;
    if (late) {
      backlog = { first: backlog?.first ?? row, lastArrival: message.at };
      backlog.first.backlog = (backlog.first.backlog ?? 0) + 1;
    }
    const hasRoom = group.length < MAX_GROUP_MESSAGES && isSoonAfter(group[0] ?? message, message);
    const fits = isAttachment(message) || (wasGrouped.get(message.id) ?? hasRoom);
    row.grouped = fits && !startsDay && !row.backlog && previous.late === late && continues(previous.message, message);
    if (row.grouped) group.push(message);
    else group = [message];
    rows.push(row);
  }
  return rows;
}

// A message in its present state. It is immutable: an amendment gives a new object.
import type { Entry, Removal } from "./entry";
import { splitCaption } from "./files";

/** As in the room's results. */
const MAX_CORRECTIONS = 100;

export interface Message extends Entry {
  /** The stanza ids of the original and its corrections. The last one holds the text. */
  versions: string[];
  /** The ids that the author has chosen. They identify the message only together with its author. */
  senderIds: string[];
  /** The newest reaction of each author. */
  reactions: Map<string, Entry>;
  /** The room has more reactions than it returns. */
  lacksReactions?: boolean;
  edited: boolean;
  /** The author and the present text of the message to which this one replies. */
  quoted?: Entry;
  /** The stanza id of the entry that has removed the message. */
  retractionId?: string;
}

export const isAmendment = ({ kind }: Entry) => kind === "correction" || kind === "reaction" || kind === "retraction";

const senderIdsOf = ({ senderId, originId, target }: Entry) => [senderId, originId, target ?? ""].filter(Boolean);

/** A correction that has no original takes its place. */
export function toMessage(entry: Entry): Message {
  const edited = entry.kind === "correction";
  const kind = edited ? "text" : entry.kind;
  return { ...entry, kind, edited, versions: [entry.id], senderIds: senderIdsOf(entry), reactions: new Map() };
}

export function removed(message: Entry, removal: Removal = { moderated: false, reason: "" }): Message {
  const { id, stored, senderId, originId, author, jid, nick, at, writtenAt, kind } = message;
  return toMessage({ id, stored, senderId, originId, author, jid, nick, at, writtenAt, kind, text: "", removal });
}

/** Whether `amendment` names the message, and its author may amend it in that way. */
export function isTargetOf(amendment: Entry, message: Message) {
  const { author, kind, target = "" } = amendment;
  const isAuthor = author === message.author;
  const byStanzaId = message.versions.includes(target);
  const bySenderId = isAuthor && message.senderIds.includes(target);
  if (kind === "reaction") return byStanzaId;
  if (kind === "correction") return bySenderId;
  return kind === "retraction" && (bySenderId || (byStanzaId && (isAuthor || !author)));
}

/** Applies an amendment of this message. Applying a part of the log again, in order, changes nothing. */
export function amend(message: Message, amendment: Entry): Message {
  const { id, kind, author, removal } = amendment;
  if (kind === "retraction") {
    const shown = message.removal?.moderated && !removal?.moderated ? message.removal : removal;
    return { ...removed(message, shown), versions: message.versions, retractionId: id };
  }
  if (message.removal) return message;
  if (kind === "reaction") return { ...message, reactions: new Map(message.reactions).set(author, amendment) };

  const { text, mentioned, unstyled, spoiler, files = [] } = amendment;
  // A file ends only with its message, so it stays visible even if the correction omits it.
  const allFiles = new Map([...(message.files ?? []), ...files].map((file) => [file.id, file]));
  const earlier = message.versions.slice(1).filter((other) => other !== id);
  const senderIds = [...new Set([...senderIdsOf(amendment), ...message.senderIds])].slice(0, MAX_CORRECTIONS);
  return {
    ...message,
    ...splitCaption(text, [...allFiles.values()]),
    mentioned,
    unstyled,
    spoiler,
    edited: true,
    versions: [message.id, ...[...earlier, id].slice(-MAX_CORRECTIONS)],
    senderIds: [...new Set([...senderIdsOf(message), ...senderIds])],
  };
}

/** Applies a live entry to the message that it amends. If an author has reused an id, that is the newest one. */
export function amendAmong(messages: Message[], entry: Entry) {
  const target = messages.findLast((message) => isTargetOf(entry, message));
  return target ? messages.map((message) => (message === target ? amend(message, entry) : message)) : messages;
}

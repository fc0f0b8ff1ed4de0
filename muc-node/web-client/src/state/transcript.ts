// Folds the entries of a room's log into the messages that the user sees. Amendments never move a message.
import type { Entry, Removal } from "../xmpp/entry";
import { splitCaption } from "../xmpp/files";

export interface Message extends Entry {
  /** The ids of the entries that hold the original text and its corrections. */
  versions: string[];
  /** The newest reaction of each author. */
  reactions: Map<string, Entry>;
  edited: boolean;
  /** The author and the present text of the message to which this one replies. */
  quoted?: Entry;
  /** The stanza id of the entry that has removed the message. */
  retractionId?: string;
}

export const isAmendment = ({ kind }: Entry) => kind === "correction" || kind === "reaction" || kind === "retraction";

export const removedContent = (removal: Removal) => ({
  text: "",
  files: undefined,
  reply: undefined,
  mentioned: undefined,
  urgent: undefined,
  scope: undefined,
  onCall: undefined,
  spoiler: undefined,
  emojis: undefined,
  removal,
});

function remove(message: Message, removal: Removal) {
  Object.assign(message, removedContent(removal));
  message.reactions.clear();
}

/** A file ends only with its message, so it stays visible even if the correction omits it. */
function correct(message: Message, { text, mentioned, unstyled, spoiler, files = [] }: Entry) {
  const all = new Map([...(message.files ?? []), ...files].map((file) => [file.id, file]));
  Object.assign(message, { mentioned, unstyled, spoiler, edited: true }, splitCaption(text, [...all.values()]));
}

/** `later` holds amendments from beyond the end of `entries`. */
export function buildTranscript(entries: Entry[], later: Entry[] = []): Message[] {
  const messages: Message[] = [];
  const byId = new Map<string | undefined, Message>();
  // Senders choose these ids, so they identify a message only together with its author.
  const bySenderId = new Map<string, Message>();
  const senderKey = (entry: Entry, id = "") => `${entry.author}\n${id}`;
  const addVersion = (message: Message, entry: Entry) => {
    message.versions.push(entry.id);
    byId.set(entry.id, message);
    for (const id of [entry.senderId, entry.originId, entry.target]) {
      if (id) bySenderId.set(senderKey(entry, id), message);
    }
  };

  const all = [...entries, ...later];
  // The tombstone of a correction names only the retraction, which in turn names the message.
  const retracted = new Map(
    all.filter(({ kind }) => kind === "retraction").map((entry) => [entry.senderId, entry.target]),
  );
  const earlierVersion = (entry: Entry) => {
    const message = entry.kind === "text" && entry.target ? byId.get(retracted.get(entry.target)) : undefined;
    return message?.author === entry.author ? message : bySenderId.get(senderKey(entry, entry.target));
  };

  for (const [index, entry] of all.entries()) {
    const own = earlierVersion(entry);
    const target = byId.get(entry.target) ?? own;
    if (entry.kind === "reaction") {
      if (!target?.removal) target?.reactions.set(entry.author, entry);
    } else if (entry.kind === "retraction") {
      if (target && entry.removal && !target.removal?.moderated && (!entry.author || entry.author === target.author)) {
        remove(target, entry.removal);
        target.retractionId = entry.id;
      }
    } else if (own) {
      // A correction, or a further tombstone of the same retraction.
      addVersion(own, entry);
      if (entry.removal) remove(own, entry.removal);
      if (!own.removal) correct(own, entry);
    } else if (entry.kind !== "other" && index < entries.length) {
      // A correction whose original is not loaded stands in for it.
      const message: Message = { ...entry, versions: [], reactions: new Map(), edited: entry.kind === "correction" };
      messages.push(message);
      if (entry.kind !== "notice") addVersion(message, entry);
    }
  }
  for (const message of messages) message.quoted = message.reply && byId.get(message.reply.id);
  return messages;
}

/** Blanks the entries of removed messages, so that their text is neither cached nor shown by a later window. */
export function scrub(entries: Entry[], transcript: Message[]) {
  const removals = new Map(
    transcript.flatMap(({ versions, removal }) => (removal ? versions.map((id) => [id, removal] as const) : [])),
  );
  return entries.map((entry) => {
    const removal = removals.get(entry.id);
    return removal ? { ...entry, ...removedContent(removal) } : entry;
  });
}

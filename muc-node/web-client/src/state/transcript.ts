// Operations on a list of messages. Each keeps the identity of the messages that it does not change.
import type { Entry } from "../xmpp/entry";
import { amendAmong, isAmendment, type Message, removed, toMessage } from "../xmpp/message";

export type { Message };

/** Folds entries that no archive holds. */
export function buildTranscript(entries: Entry[]) {
  let messages: Message[] = [];
  for (const entry of entries) {
    const amended = amendAmong(messages, entry);
    if (amended !== messages) messages = amended;
    else if (entry.kind === "correction" || !isAmendment(entry)) messages.push(toMessage(entry));
  }
  return messages;
}

const isSameQuote = (a: Entry, b: Entry) =>
  a.text === b.text && a.spoiler === b.spoiler && a.files === b.files && a.removal === b.removal;

/** Updates the quotations of the replies to any of `sources`. */
export function withQuotes(messages: Message[], sources: Message[]) {
  const byId = new Map(sources.flatMap((source) => source.versions.map((id) => [id, source] as const)));
  return messages.map((message) => {
    const source = message.reply && byId.get(message.quoted?.id ?? message.reply.id);
    if (!source || (message.quoted && isSameQuote(message.quoted, source))) return message;
    // A chain of replies must not keep all of its messages in memory.
    const quoted: Message = { ...source, quoted: undefined };
    return { ...message, quoted };
  });
}

/** Blanks the messages, quotations and reactions that have one of these stanza ids. */
export function withoutRemoved(messages: Message[], ids: string[]) {
  return messages.map((message): Message => {
    const { quoted, reactions, removal, versions } = message;
    if (!removal && versions.some((id) => ids.includes(id))) return { ...removed(message), versions };
    const kept = new Map([...reactions].filter(([, { id }]) => !ids.includes(id)));
    const losesQuote = quoted && ids.includes(quoted.id);
    if (!losesQuote && kept.size === reactions.size) return message;
    return { ...message, reactions: kept, quoted: losesQuote ? removed(quoted) : quoted };
  });
}

// Who has acknowledged an urgent message. Only ✅ and 👍 count, and never a read position.
import type { Entry, Mention } from "../xmpp/entry";
import type { Message } from "./transcript";

export const ACKNOWLEDGEMENT = "✅";

/** A skin tone or a variation selector may follow. */
export const isAcknowledgement = (emoji: string) => /^[✅👍]/u.test(emoji);

export const acknowledgementsOf = ({ reactions, author }: Message) =>
  [...reactions.values()].filter((reaction) => reaction.emojis?.some(isAcknowledgement) && reaction.author !== author);

/**
 * The mentions of the people who have not acknowledged the message. An anonymous room repeats a mentioned address, but
 * does not show whose reactions belong to it.
 */
export function awaitedMentions(
  message: Message,
  showsAddresses: boolean,
  isSamePerson = (a?: string, b?: string) => a === b,
) {
  const answers: Entry[] = [message, ...acknowledgementsOf(message)];
  const isAwaited = ({ jid, id }: Mention) =>
    (jid ? showsAddresses : id) && !answers.some((entry) => (jid ? isSamePerson(entry.jid, jid) : entry.author === id));
  return [...new Map(message.mentioned?.filter(isAwaited).map((one) => [one.jid || one.id, one])).values()];
}

// Finds mentions by the rule that the node uses for unread counts: whole words, ignoring case.

const MAX_STYLED_MENTIONS = 20;
const MAX_NICK_CHARACTERS = 256;

const literal = (word: string) => word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");

/** The offset of `word` in `text`, or -1. */
export function findWord(text: string, word: string) {
  if (!word || !text.toLowerCase().includes(word.toLowerCase())) return -1;
  return text.search(new RegExp(`(?<![\\p{L}\\p{N}])${literal(word)}(?![\\p{L}\\p{N}])`, "iu"));
}

export const mentionUri = (room: string, nick: string) => `xmpp:${room}/${encodeURIComponent(nick)}`;

function mentionedNick(uri: string) {
  try {
    return decodeURIComponent(uri.replace(/^[^/]*\/?/, ""));
  } catch {
    return "";
  }
}

/** Splits `text` into parts, of which those at odd indices are the `@name` of a person in `uris`. */
export function splitMentions(text: string, uris: string[]) {
  const nicks = uris
    .slice(0, MAX_STYLED_MENTIONS)
    .map(mentionedNick)
    .filter((nick) => nick && nick.length <= MAX_NICK_CHARACTERS);
  const names = nicks
    .sort((a, b) => b.length - a.length)
    .map(literal)
    .join("|");
  return names ? text.split(new RegExp(`(@(?:${names}))(?![\\p{L}\\p{N}])`, "iu")) : [text];
}

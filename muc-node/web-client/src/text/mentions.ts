// Finds mentions by the rule that the node uses for unread counts: whole words, ignoring case.

/** The offset of `word` in `text`, or -1. */
export function findWord(text: string, word: string) {
  if (!word || !text.toLowerCase().includes(word.toLowerCase())) return -1;
  const literal = word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  return text.search(new RegExp(`(?<![\\p{L}\\p{N}])${literal}(?![\\p{L}\\p{N}])`, "iu"));
}

export const mentionUri = (room: string, nick: string) => `xmpp:${room}/${encodeURIComponent(nick)}`;

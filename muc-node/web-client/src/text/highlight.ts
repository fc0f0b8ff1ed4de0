// Finds a search's words in a result, as the node matches them: whole words, ignoring case and accents.

const EXCERPT_CHARACTERS = 400;
const LEAD_CHARACTERS = 100;
/** These scripts have no spaces between words, so each character counts as one. */
const UNSPACED = String.raw`[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Hangul}\p{sc=Thai}\p{Extended_Pictographic}]`;
const WORD = new RegExp(String.raw`${UNSPACED}\p{M}*|(?:(?!${UNSPACED})[\p{L}\p{N}\p{M}])+`, "gu");

function wordsOf(text: string) {
  return [...text.matchAll(WORD)].map(({ 0: word, index }) => ({
    folded: word.normalize("NFKD").replace(/\p{M}/gu, "").toUpperCase(),
    start: index,
    end: index + word.length,
  }));
}

/** Splits `text` into parts, of which those at odd indices match the search. */
export function splitMatches(text: string, search: string) {
  const phrases = search
    .split(/\s+/)
    .map(wordsOf)
    .sort((a, b) => b.length - a.length);
  const words = wordsOf(text);
  const parts: string[] = [];
  let position = 0;
  for (const [index, { start }] of words.entries()) {
    const phrase = phrases.find((wanted) =>
      wanted.every(({ folded }, offset) => words[index + offset]?.folded === folded),
    );
    const end = phrase?.length && words[index + phrase.length - 1]?.end;
    if (!end || start < position) continue;
    parts.push(text.slice(position, start), text.slice(start, end));
    position = end;
  }
  return [...parts, text.slice(position)];
}

/** Shortens a long text to the surroundings of its first match. */
export function excerpt(text: string, search: string) {
  const characters = [...text];
  if (characters.length <= EXCERPT_CHARACTERS) return text;
  const [before = "", match] = splitMatches(text, search);
  const start = match ? Math.max(0, [...before].length - LEAD_CHARACTERS) : 0;
  const end = start + EXCERPT_CHARACTERS;
  return `${start > 0 ? "…" : ""}${characters.slice(start, end).join("")}${end < characters.length ? "…" : ""}`;
}

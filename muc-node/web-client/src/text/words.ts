// Case, accents and word boundaries. The node counts highlight words and searches by the same rules, so the browser's
// dictionaries (`Intl.Segmenter`, `Intl.Collator`) would give other results than the node.

/** A pattern for a character of a script in which spaces do not delimit words. Korean attaches particles to names. */
export const UNSPACED = String.raw`(?:(?=[\p{L}\p{M}\p{N}])[\p{scx=Han}\p{scx=Hira}\p{scx=Kana}\p{sc=Hang}\p{sc=Thai}\p{sc=Laoo}\p{sc=Khmr}\p{sc=Mymr}])`;
/** A pattern for a character that forms one word with its like. */
export const WORD_CHARACTER = String.raw`(?:(?!${UNSPACED}|\p{Variation_Selector})[\p{L}\p{M}\p{N}])`;

/** Stands for text that is not prose. It is neither white space nor part of a word. */
export const GAP = "\uFFFC";

/** The spelling that an address has on the network (RFC 3491). */
export const foldAddress = (text: string) =>
  text.normalize("NFKC").toLowerCase().replaceAll("ß", "ss").replaceAll("ς", "σ");

/** The language of a text is unknown, so the dotted and the dotless i of Turkish are one letter. */
export const foldCase = (text: string) => foldAddress(text).replace(/ı|i\u0307/g, "i");

/** Unicode does not decompose these letters. */
const PLAIN_LETTERS: Record<string, string> = {
  ...{ æ: "ae", œ: "oe", ø: "o", ł: "l", đ: "d", ð: "d", ħ: "h", "\u02BB": "'", "\u02BC": "'" },
  // Arabic, Persian and Urdu keyboards have different forms of yeh, kaf, heh and alef.
  ...{ "\u06CC": "\u064A", "\u0649": "\u064A", "\u06A9": "\u0643", "\u0671": "\u0627" },
  ...{ "\u0629": "\u0647", "\u06C1": "\u0647", "\u06BE": "\u0647", "\u06D5": "\u0647" },
};
/** Accents, the vowel marks of Hebrew and Arabic, the soft hyphen, the tatweel, joiners and variation selectors. */
const OMITTED = /(?=\p{M})[\u0300-\u036F\u0591-\u06FF]|[\u00AD\u0640]|\p{Join_Control}|\p{Variation_Selector}/gu;

/** Also removes what writers commonly omit. */
export const foldSpelling = (text: string) =>
  foldCase(text)
    .normalize("NFD")
    .replace(OMITTED, "")
    .replace(/\P{ASCII}/gu, (letter) => PLAIN_LETTERS[letter] ?? letter)
    .replace(/[\u0660-\u0669\u06F0-\u06F9]/g, (digit) => String(digit.charCodeAt(0) % 16))
    .normalize("NFC");

/** Folds `text`. For each code unit of the result and for its end, `offsets` has the position in `text`. */
export function foldWithOffsets(text: string, fold: (text: string) => string) {
  let folded = "";
  const offsets: number[] = [];
  for (const { 0: part, index } of text.matchAll(/.\p{Grapheme_Extend}*/gsu)) {
    folded += part < "\x80" && part.length === 1 ? part.toLowerCase() : fold(part);
    while (offsets.length < folded.length) offsets.push(index);
  }
  return { folded, offsets: [...offsets, text.length] };
}

const INSIDE_WORD = new RegExp(`(?<=${WORD_CHARACTER})${WORD_CHARACTER}`, "uy");

/** The offsets at which `text` has `phrase` as whole words. */
export function wordOffsets(text: string, phrase: string) {
  const isBoundary = (offset: number) => {
    INSIDE_WORD.lastIndex = offset;
    return !INSIDE_WORD.test(text);
  };
  const offsets = [];
  for (let at = text.indexOf(phrase); phrase && at >= 0; at = text.indexOf(phrase, at + 1)) {
    if (isBoundary(at) && isBoundary(at + phrase.length)) offsets.push(at);
  }
  return offsets;
}

const foldPhrase = (text: string) => foldCase(text).trim().replace(/\s+/g, " ");

export const hasPhrase = (text: string, phrase: string) => wordOffsets(foldPhrase(text), foldPhrase(phrase)).length > 0;

const segmenter = new Intl.Segmenter();

/** The units that a reader regards as one character, such as a flag or a letter with its accents. */
export const graphemesOf = (text: string) => segmenter.segment(text);

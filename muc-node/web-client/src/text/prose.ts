// The part of a message in which a name or a highlight word counts.
import { withoutVerbatim } from "./styling";
import { GAP, WORD_CHARACTER } from "./words";

/** Starts an action (XEP-0245), and is not styled. */
export const ACTION = "/me ";

const WORD = `${WORD_CHARACTER}+(?:[-._@]${WORD_CHARACTER}+)*`;
const LINK_CHARACTER = String.raw`[^\s，。、${GAP}]`;
const HAS_DOT = String.raw`(?=${LINK_CHARACTER}{0,255}\.${WORD_CHARACTER})`;
const WORD_LINK = String.raw`www\.${WORD_CHARACTER}|mailto:|xmpp:|${WORD}:(?://|\\)|(?=${WORD}/)${HAS_DOT}`;
/** Matches `https://…`, `www.…`, `example.org/…`, `/home/…`, `src/main.rs`, `C:\…` and `@scope/package`, but not `jo/alice`. */
const LINK_OR_PATH = new RegExp(
  String.raw`(?:(?:(?<![\p{Alphabetic}\p{N}])|(?:(?<!${WORD_CHARACTER})@|＠)${WORD})/${WORD_CHARACTER}` +
    `|(?<!${WORD_CHARACTER}[-._@]?)(?:${WORD_LINK}))${LINK_CHARACTER}*`,
  "giu",
);

export const withoutLinks = (text: string) => text.replace(LINK_OR_PATH, GAP);

/** Replaces code, quotations, links and paths with a `GAP`. */
export function proseOf({ text, unstyled }: { text: string; unstyled?: boolean }) {
  const action = text.startsWith(ACTION) ? ACTION : "";
  return withoutLinks(unstyled ? text : action + withoutVerbatim(text.slice(action.length)));
}

// The `@name` in a text. The room decides which names are mentions.
import type { Mention } from "../xmpp/entry";
import { WORD_CHARACTER } from "./words";

const PARTIAL_NAME = new RegExp(
  String.raw`(?<!${WORD_CHARACTER}|[!-'*-~])[@＠](?:[^\s@＠]{1,64}(?: [^\s@＠]{0,64}){0,3})?$`,
  "u",
);

/** The `@` and up to four words with which `text` ends. */
export const partialName = (text: string) => PARTIAL_NAME.exec(text)?.[0];

export const countMarkers = (text: string) => text.split(/[@＠]/).length - 1;

/**
 * Returns a function that splits the successive pieces of `text`. Styling removes characters, but never an `@`, so a
 * mention is found by counting those. A change of direction can divide a name between two pieces.
 */
export function mentionSplitter(text: string, mentions: Mention[]) {
  let markers = countMarkers(text);
  let mention: Mention | undefined;
  let pending = "";
  return (piece: string) =>
    piece.split(/(?=[@＠])/).flatMap((part): { text: string; mention?: Mention }[] => {
      if (countMarkers(part) > 0) {
        const next = mentions.find(({ markersToEnd }) => markersToEnd === markers);
        markers--;
        if (next) {
          mention = next;
          pending = next.name;
        }
      }
      const name = part.slice(0, pending.length);
      const isName = !!name && pending.startsWith(name);
      pending = isName ? pending.slice(name.length) : "";
      return isName ? [{ text: name, mention }, { text: part.slice(name.length) }] : [{ text: part }];
    });
}

// The texts that the client shows, in the user's language.
import english, { type Texts } from "./languages/en";

/** Tables become maps, because their keys come from the network and must not find inherited properties. */
type Catalogue = { [Key in keyof Texts]: Texts[Key] extends Record<string, string> ? Map<string, string> : Texts[Key] };

function compile(texts: Texts) {
  const entries = Object.entries(texts).map(([key, text]) => [
    key,
    typeof text === "object" ? new Map(Object.entries(text)) : text,
  ]);
  return Object.fromEntries(entries) as Catalogue;
}

export let t = compile(english);

export function translate(texts: Texts) {
  t = compile(texts);
}

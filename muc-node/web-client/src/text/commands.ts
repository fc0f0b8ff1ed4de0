// Parses slash commands. `/me` is part of a message (XEP-0245), and a path such as `/etc/hosts` is text.
import { foldCase } from "./words";

const MAX_NAME_LENGTH = 1024;
const MAX_NAME_WORDS = 20;

export function parseCommand(text: string) {
  const [, name, rest = ""] = /^\/(?!me\s)([a-z]+)(?:\s+(.*))?$/is.exec(text.trimEnd()) ?? [];
  return name ? { name: name.toLowerCase(), rest } : undefined;
}

const withoutAtSign = (text: string) => `${text.replace(/^[@＠]/, "")} `;

/** The beginnings of the text that could be a name, longest first. */
export function possibleNames(text: string) {
  const input = withoutAtSign(text).slice(0, MAX_NAME_LENGTH);
  return Array.from(input.matchAll(/\s/g), ({ index }) => input.slice(0, index))
    .slice(0, MAX_NAME_WORDS)
    .reverse();
}

/** Splits off the leading name, which is the longest of `names` that fits, or else the first word. */
export function splitName(text: string, names: string[]) {
  const input = withoutAtSign(text);
  for (const typed of possibleNames(text)) {
    const name = names.includes(typed) ? typed : names.find((other) => foldCase(other) === foldCase(typed));
    if (name) return { name, rest: input.slice(typed.length).trim() };
  }
  const name = input.replace(/\s.*/s, "");
  return { name, rest: input.slice(name.length).trim() };
}

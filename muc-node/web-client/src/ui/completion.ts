// Completes names, commands and emoji in the message box.
import { useEffect, useRef, useState } from "preact/hooks";
import type { Room } from "../state/room";
import { partialName } from "../text/mentions";
import type { Person } from "../xmpp/people";
import { commandNames } from "./slash-commands";

export const MAX_SUGGESTIONS = 6;
const SEARCH_DELAY_MS = 100;
/** A short code needs three characters, so that Enter after a smiley such as `:-D` sends the message. */
const PARTIAL = /(?:^\/[a-z]*|(?<=^|\s):[a-z]\w{2,60})$/;

/** The `@name`, `/command` or `:emoji` with which `text` ends. */
export const partialOf = (text: string) => PARTIAL.exec(text)?.[0] ?? partialName(text);

/** The people who match `partial`, if it is a name. */
export function usePeople(partial = "", room?: Room) {
  const typed = /^[@＠]/.test(partial) ? partial.slice(1) : undefined;
  const [found, setFound] = useState<{ room: Room; typed: string; people: Person[] }>();
  const newest = useRef(0);
  const last = found?.room === room ? found : undefined;
  // The words after a name cause no further requests.
  const isExhausted = !!last && last.people.length === 0 && last.typed.includes(" ") && !!typed?.startsWith(last.typed);
  useEffect(() => {
    if (!room || typed === undefined || isExhausted) return undefined;
    const search = async () => {
      const request = ++newest.current;
      const people = await room.mentions.search(typed.trim());
      if (request === newest.current) setFound({ room, typed, people });
    };
    // The result for a bare `@` covers a small room, and arrives while the user types the first letters.
    const timer = setTimeout(() => void search(), typed ? SEARCH_DELAY_MS : 0);
    return () => clearTimeout(timer);
  }, [room, typed, isExhausted]);
  return room && typed !== undefined ? room.mentions.suggest(typed, last?.people ?? []) : [];
}

function candidates(partial: string, room?: Room, shortCodes?: ReadonlyMap<string, string>) {
  const typed = partial.slice(1);
  const plain = (text: string) => ({ text, label: text });
  if (partial.startsWith(":")) {
    const found = [...(shortCodes ?? [])].filter(([name]) => name.startsWith(typed));
    found.sort(([a], [b]) => a.length - b.length);
    return found.map(([name, emoji]) => ({ text: emoji, label: `${emoji} :${name}:` }));
  }
  if (!room || !partial.startsWith("/")) return [];
  // Enter must run a complete command.
  if (commandNames.includes(typed)) return [];
  return commandNames.filter((name) => name.startsWith(typed)).map((name) => plain(`/${name}`));
}

export const complete = (partial = "", room?: Room, shortCodes?: ReadonlyMap<string, string>) =>
  partial ? candidates(partial, room, shortCodes).slice(0, MAX_SUGGESTIONS) : [];

/** The short code with which `text` ends, unless it is inside code. */
export function finishedShortCode(text: string) {
  const isInCode = text.split("`").length % 2 === 0 || text.split("```").length % 2 === 0;
  return isInCode ? undefined : /(?<=^|\s):([\w+-]{1,60}):$/.exec(text)?.[1];
}

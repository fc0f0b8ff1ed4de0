// Ranks emoji for a search. With its keywords, this is a script of its own, which the first search loads.
import keywords from "emojilib";
import { matchSorter, rankings } from "match-sorter";

const spaced = (text: string) => text.replaceAll("_", " ");
/** The two lists disagree about variation selectors. */
const keyOf = (emoji: string) => emoji.replaceAll("\uFE0F", "");

/** Returns a search that prefers a whole name, then a whole word, then a beginning. Among equals, `common` wins. */
export function emojiSearch(shortCodes: Iterable<[string, string]>, common: string[]) {
  const codes = new Map<string, string[]>();
  for (const [name, emoji] of shortCodes) codes.set(keyOf(emoji), [...(codes.get(keyOf(emoji)) ?? []), spaced(name)]);
  const all = Object.entries(keywords).map(([emoji, words]) => {
    const names = codes.get(keyOf(emoji)) ?? [];
    return {
      emoji,
      names: [...names, emoji],
      words: [...names.flatMap((name) => name.split(" ")), ...words.map(spaced)],
      isCommon: Number(common.includes(emoji)),
    };
  });
  return (filter: string) =>
    matchSorter(all, spaced(filter.trim().toLowerCase()).replace(/^:(.{2,}?):?$/, "$1"), {
      keys: ["names", { key: "words", maxRanking: rankings.EQUAL }],
      threshold: rankings.CONTAINS,
      sorter: (found) =>
        found.sort((a, b) => b.rank - a.rank || b.item.isCommon - a.item.isCommon || a.keyIndex - b.keyIndex),
    }).map(({ emoji }) => emoji);
}

// Compares the room's decisions, which the node's test writes to the standard input, with what this client shows.
import { readFileSync } from "node:fs";
import { parse } from "ltx";
import { countMarkers } from "../src/text/mentions";
import { ACTION, proseOf, withoutLinks } from "../src/text/prose";
import { parseStyling, type Styled } from "../src/text/styling";
import { GAP, hasPhrase, WORD_CHARACTER } from "../src/text/words";
import { type Entry, parseEntry } from "../src/xmpp/entry";

const NAME = new RegExp(`(?:(?<!${WORD_CHARACTER})@|＠)tina(?![-._@]?${WORD_CHARACTER})`, "giu");

/** The rendered text, with a gap for code and quotations. Emphasis keeps a marker, which separates words. */
function shown(node: Styled): string {
  if (typeof node === "string") return node;
  if (node.tag === "a") return node.text;
  if (["code", "small", "pre", "blockquote"].includes(node.tag)) return GAP + (node.tag === "code" ? "" : "\n");
  const text = node.children.map(shown).join("");
  if (node.tag === "p" || node.tag === "li") return `${text}\n`;
  const marker = { strong: "*", em: "_" }[node.tag as string] ?? "";
  return marker + text + marker;
}

function shownNames({ text, unstyled }: Entry) {
  const blocks = parseStyling(text.startsWith(ACTION) ? text.slice(ACTION.length) : text, { unstyled });
  return withoutLinks(blocks.map(shown).join("")).match(NAME)?.length ?? 0;
}

const lines = readFileSync(0, "utf8").trimEnd().split("\n");
const totals = { mentions: 0, withheld: 0, words: 0, disagreements: 0 };
for (const line of lines) {
  const { stanza, hasWord } = JSON.parse(line) as { stanza: string; hasWord: boolean };
  const entry = parseEntry(parse(stanza), 0);
  const mentions = entry.mentioned?.length ?? 0;
  totals.mentions += mentions;
  totals.withheld += countMarkers(entry.text) - mentions;
  totals.words += Number(hasWord);
  if (shownNames(entry) !== mentions || hasPhrase(proseOf(entry), "pump") !== hasWord) {
    if (totals.disagreements++ < 20) console.log(JSON.stringify({ text: entry.text, mentions, hasWord }));
  }
}
console.log(`${lines.length} messages: ${JSON.stringify(totals)}`);
if (totals.disagreements > 0 || totals.mentions === 0 || totals.words === 0) process.exitCode = 1;

// Parses a message into blocks: those of XEP-0393, and lists. No part of the input becomes markup.
// The node has the same rules (`room/src/body.rs`). Both test them with `test/text-vectors.json`.
import { type Direction, directionOf } from "./direction";
import { CODE_SPANS, type Options, parseSpans, type Styled } from "./spans";
import { GAP } from "./words";

export type { Styled };

const MAX_QUOTE_DEPTH = 5;
const OPENING_FENCE = /^```[^`]*$/;
const CLOSING_FENCE = /(?<!`)```\s*$/;
const QUOTED_LINE = /^>+(?: |$)/;
/** One line of a quotation must have this form, which a comparison (`> 5`) and a prompt (`>>> x`) lack. */
const CLEARLY_QUOTED_LINE = /^> +(?![-=.\p{N}\p{Sc}])\S/u;
const ITEM_MARKER = /^ {0,12}(?:[-*•]|\d{1,3}[.)]) (?= *\S)/;
/** A line that starts with a plus sign makes its neighbours a diff. */
const ITEM_OR_ADDITION = new RegExp(`${ITEM_MARKER.source}|^\\+`);

/** The lines from `start` that belong together. Without `blocks`, they are ordinary text. */
interface Run {
  lines: string[];
  blocks?: Styled[];
}

function takeWhile(lines: string[], start: number, matches: (line: string) => boolean) {
  let end = start;
  while (end < lines.length && matches(lines[end] ?? "")) end++;
  return lines.slice(start, end);
}

function parseFence(all: string[], start: number): Run {
  const body = takeWhile(all, start + 1, (line) => !CLOSING_FENCE.test(line));
  const lines = all.slice(start, start + body.length + 2);
  const [first = "", ...rest] = lines.join("\n").slice(3).replace(CLOSING_FENCE, "").trimEnd().split("\n");
  if (rest.length === 0) return { lines };
  // A single word is probably the name of a language, but may be part of the message.
  const caption = /^[\w+#-]*$/.test(first.trim()) ? first.trim() : undefined;
  const code: Styled = {
    tag: "pre",
    dir: "ltr",
    children: [(caption === undefined ? [first, ...rest] : rest).join("\n")],
  };
  return { lines, blocks: caption ? [{ tag: "small", children: [caption] }, code] : [code] };
}

function parseQuotation(lines: string[], options: Options, depth: number): Run {
  if (depth >= MAX_QUOTE_DEPTH || !lines.some((line) => CLEARLY_QUOTED_LINE.test(line))) return { lines };
  const quoted = lines.map((line) => line.replace(/^> ?/, ""));
  const children = parseBlocks(quoted, options, depth + 1);
  return { lines, blocks: [{ tag: "blockquote", dir: directionOf(quoted.join(" ")), children }] };
}

/** The markers remain text, so that a copy has the author's numbers and indentation. */
function parseList(lines: string[], options: Options): Run {
  if (lines.length < 2 || !lines.every((line) => ITEM_MARKER.test(line))) return { lines };
  const dir = directionOf(lines.join(" "));
  const children = lines.map((line): Styled => {
    const marker = ITEM_MARKER.exec(line)?.[0] ?? "";
    const content = parseSpans(line.slice(marker.length), { ...options, dir });
    return { tag: "li", children: [{ tag: /\d/.test(marker) ? "number" : "bullet", children: [marker] }, ...content] };
  });
  return { lines, blocks: [{ tag: /^ *\d/.test(lines[0] ?? "") ? "ol" : "ul", dir, children }] };
}

/** A change of direction starts a new paragraph. */
function parseParagraphs(lines: string[], options: Options): Styled[] {
  const paragraphs: { dir?: Direction; lines: string[] }[] = [];
  for (const line of lines) {
    const last = paragraphs.at(-1);
    const dir = directionOf(line) ?? last?.dir;
    if (last && (last.dir ??= dir) === dir) last.lines.push(line);
    else paragraphs.push({ dir, lines: [line] });
  }
  return paragraphs.map(({ dir, lines: content }) => ({
    tag: "p",
    dir,
    children: parseSpans(content.join("\n"), { ...options, dir }),
  }));
}

function parseRun(lines: string[], start: number, options: Options, depth: number): Run {
  const first = lines[start] ?? "";
  const like = (pattern: RegExp) => takeWhile(lines, start, (line) => pattern.test(line));
  if (OPENING_FENCE.test(first)) return parseFence(lines, start);
  if (QUOTED_LINE.test(first)) return parseQuotation(like(QUOTED_LINE), options, depth);
  if (ITEM_OR_ADDITION.test(first)) return parseList(like(ITEM_OR_ADDITION), options);
  return { lines: [first] };
}

function parseBlocks(lines: string[], options: Options, depth: number): Styled[] {
  const blocks: Styled[][] = [];
  let textStart = 0;
  for (let start = 0; start < lines.length;) {
    const run = parseRun(lines, start, options, depth);
    if (run.blocks) {
      blocks.push(parseParagraphs(lines.slice(textStart, start), options), run.blocks);
      textStart = start + run.lines.length;
    }
    start += run.lines.length;
  }
  return [...blocks.flat(), ...parseParagraphs(lines.slice(textStart), options)];
}

export function parseStyling(text: string, options: Options = {}): Styled[] {
  const lines = text.split(/\r?\n/);
  return options.unstyled ? parseParagraphs(lines, options) : parseBlocks(lines, options, 0);
}

/** Replaces code and quotations with a `GAP`. They mention nobody. */
export function withoutVerbatim(text: string) {
  const lines = text.split(/\r?\n/);
  const isVerbatim = (block: Styled) => typeof block === "object" && ["pre", "blockquote"].includes(block.tag);
  const parts: string[] = [];
  for (let start = 0; start < lines.length;) {
    const run = parseRun(lines, start, {}, 0);
    parts.push(run.blocks?.some(isVerbatim) ? GAP : run.lines.join("\n").replace(CODE_SPANS, GAP));
    start += run.lines.length;
  }
  return parts.join("\n");
}

function toPlain(node: Styled): string {
  if (typeof node === "string") return node;
  if (node.tag === "a") return node.text;
  const isContainer = ["blockquote", "ul", "ol"].includes(node.tag);
  const text = node.children.map(toPlain).join(isContainer ? "\n" : "");
  return node.tag === "blockquote" ? text.replace(/^/gm, "> ") : text;
}

/** The text that a reader sees, for a place without styles. A quotation keeps its `>`. */
export const withoutMarkers = (text: string, options?: Options) => parseStyling(text, options).map(toPlain).join("\n");

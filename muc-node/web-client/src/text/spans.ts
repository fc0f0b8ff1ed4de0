// Parses the styles and links within a line. The rules are stricter than XEP-0393, which would hide the asterisks of
// `*.tmp,*.bak`: a pair of markers counts only around whole words.
import { type Direction, splitLatinRuns } from "./direction";
import { addressReader, LINK_START } from "./links";
import { UNSPACED, WORD_CHARACTER } from "./words";

type SpanTag = "strong" | "em" | "s" | "code" | "label" | "emoji" | "bdi" | "bullet" | "number";
type BlockTag = "p" | "blockquote" | "pre" | "small" | "ul" | "ol" | "li";

export type Styled =
  string | { tag: SpanTag | BlockTag; children: Styled[]; dir?: Direction } | { tag: "a"; text: string; url: string };

export interface Options {
  /** The sender has turned styling off, so only links are recognised. */
  unstyled?: boolean;
  /** The emoji for each name. */
  shortCodes?: ReadonlyMap<string, string>;
  dir?: Direction;
}

/** Straight quotation marks are absent, because they usually enclose a pattern such as `"*test*"`. */
const WORD_START = String.raw`(?<=^|[\s(]|(?![!-~])\p{P})`;
const WORD_END = String.raw`(?=(?:['’]s)?[)\]"'.,:;!?]{0,5}(?:$|\s|(?![!-~])[\p{P}\p{So}]))`;
/** This limit keeps the time linear for a line of unmatched markers. */
const LENGTH = "{1,1000}";

/** A double marker needs no spaces in a script that has none. A single one does, because of products like `长*宽*高`. */
const EMPHASIS = [
  String.raw`(?:${WORD_START}|(?<=${UNSPACED})(?=\*\*|~~))(?<marker>\*{1,3}|~~?|_)`,
  String.raw`(?=[*_~\x60"'(\[¿¡@#\p{Pi}\p{Ps}\p{Sc}]{0,3}[\p{L}\p{N}\p{So}])`,
  String.raw`(?<inner>(?:(?!\k<marker>).)${LENGTH})(?=\k<marker>)`,
  String.raw`(?<=[\p{L}\p{M}\p{N}\p{So}\p{Sc}](?:[*_~\x60"')\].%+#]|\(\)|\s?(?:[:;!?]|(?![!-~])\p{P})){0,5})`,
  String.raw`\k<marker>(?:${WORD_END}|(?<=\*\*|~~)(?=${UNSPACED}))`,
].join("");
const CODE = String.raw`(?<!${WORD_CHARACTER}|[=\\\x60])(?<ticks>\x60{1,3})(?![\s\x60])(?<code>(?:(?!\k<ticks>).)${LENGTH})(?<!\s)\k<ticks>(?!\x60)`;
const LINK = `(?<scheme>${LINK_START})`;
const LABEL = String.raw`(?<!${WORD_CHARACTER})\[(?<label>[^[\]\n]${LENGTH})\](?=\(${LINK_START}[^\s)])`;
const SHORT_CODES = String.raw`(?<=^|[\s(]|${UNSPACED})(?<codes>(?::[\w+-]{1,60}:){1,50})(?!${WORD_CHARACTER})`;

const ANY_SPAN = new RegExp([LINK, CODE, EMPHASIS, LABEL, SHORT_CODES].join("|"), "giu");
const ONLY_LINK = new RegExp(LINK, "giu");
export const CODE_SPANS = new RegExp(CODE, "gu");
const ANY_SHORT_CODE = new RegExp(SHORT_CODES, "u");

export const mayHaveShortCode = (text: string) => ANY_SHORT_CODE.test(text);

function parsePlain(text: string, { dir }: Options): Styled[] {
  if (dir !== "rtl") return [text];
  return splitLatinRuns(text).map((part, index) => (index % 2 ? { tag: "bdi", dir: "ltr", children: [part] } : part));
}

function parseEmphasis(marker: string, inner: string, options: Options): Styled[] | undefined {
  const children = parseSpans(inner, options);
  // A further marker at an edge suggests a pattern such as `*test_*`.
  const isLoose = (child: Styled | undefined, edge: RegExp) => typeof child === "string" && edge.test(child);
  if (isLoose(children[0], /^[*_~]/) || isLoose(children.at(-1), /[*_~]$/)) return undefined;
  return [{ tag: marker === "_" ? "em" : marker.startsWith("~") ? "s" : "strong", children }];
}

function parseShortCodes(codes: string, { shortCodes }: Options): Styled[] {
  return Array.from(codes.matchAll(/:([^:]+):/g), ([code, name = ""]) => {
    const emoji = shortCodes?.get(name);
    return emoji ? { tag: "emoji", children: [emoji] } : code;
  });
}

/** Returns nothing if the match turns out to be plain text. */
function parseMatch({ marker, inner = "", code, label, codes }: Record<string, string>, options: Options) {
  if (marker) return parseEmphasis(marker, inner, options);
  if (code) return [{ tag: "code", dir: "ltr", children: [code] }] satisfies Styled[];
  // The address follows in its parentheses, so a label never hides the target.
  if (label) return [{ tag: "label", children: [...parseSpans(label, options), " "] }] satisfies Styled[];
  return codes ? parseShortCodes(codes, options) : undefined;
}

export function parseSpans(text: string, options: Options = {}): Styled[] {
  const pattern = options.unstyled ? ONLY_LINK : ANY_SPAN;
  const readAddress = addressReader(text);
  const code = options.unstyled ? [] : [...text.matchAll(CODE_SPANS)];
  // Code binds more tightly than the other markers, so that the node can find it without parsing those.
  const isInCode = (offset: number) => code.some((span) => span.index < offset && offset < span.index + span[0].length);
  const spans: Styled[][] = [];
  let position = 0;
  let searchFrom = 0;
  for (;;) {
    pattern.lastIndex = searchFrom;
    const match = pattern.exec(text);
    if (!match?.groups) break;
    const { scheme } = match.groups;
    const address = scheme ? readAddress(pattern.lastIndex) : "";
    const source = match[0] + address;
    const parsed: Styled[] | undefined = address
      ? [{ tag: "a", text: source, url: scheme?.includes(":") ? source : `https://${source}` }]
      : parseMatch(match.groups, options);
    if (parsed && !isInCode(match.index + source.length)) {
      spans.push(parsePlain(text.slice(position, match.index), options), parsed);
      position = match.index + source.length;
    }
    searchFrom = Math.max(position, match.index + 1);
  }
  return [...spans.flat(), ...parsePlain(text.slice(position), options)].filter(Boolean);
}

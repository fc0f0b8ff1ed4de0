// Parses message styling (XEP-0393) and links into a tree. No part of the input becomes markup.

export type Styled =
  | string
  | { tag: "strong" | "em" | "s" | "code" | "pre" | "blockquote" | "p"; children: Styled[] }
  | { tag: "a"; url: string };

const MAX_QUOTE_DEPTH = 5;
const TAGS = { "*": "strong", _: "em", "~": "s", "`": "code" } as const;
/** A link or a span. The limit on a span's length keeps the time linear for a line of unmatched directives. */
const INLINE =
  /\b(?:https?:\/\/|mailto:|xmpp:)[^\s<>"\p{Cf}\uFFFD]+|(?<=^|[\s(])([*_~`])(?!\s|\1)(.{1,1000}?)(?<!\s)\1/giu;

export function parseStyling(text: string, depth = 0): Styled[] {
  const lines = text.split(/\r?\n/);
  const isFence = (line: string) => /^```[^`]*$/.test(line);
  const isQuote = (line: string) => line.startsWith(">") && depth < MAX_QUOTE_DEPTH;
  let position = 0;
  const takeWhile = (matches: (line: string) => boolean) => {
    const start = position;
    while (position < lines.length && matches(lines[position] ?? "")) position++;
    return lines.slice(start, position).join("\n");
  };

  const blocks: Styled[] = [];
  while (position < lines.length) {
    const first = lines[position] ?? "";
    if (isFence(first)) {
      // The rest of the opening line is dropped only if it can be the name of a language.
      const rest = /^```[\w+#-]*\s*$/.test(first) ? "" : `${first.slice(3)}\n`;
      position++;
      blocks.push({ tag: "pre", children: [rest + takeWhile((line) => line.trimEnd() !== "```")] });
      position++;
    } else if (isQuote(first)) {
      blocks.push({ tag: "blockquote", children: parseStyling(takeWhile(isQuote).replace(/^> ?/gm, ""), depth + 1) });
    } else {
      blocks.push({ tag: "p", children: parseSpans(takeWhile((line) => !isFence(line) && !isQuote(line))) });
    }
  }
  return blocks;
}

export function parseSpans(text: string): Styled[] {
  const spans: Styled[] = [];
  let position = 0;
  for (const match of text.matchAll(INLINE)) {
    const [whole, directive, inner = ""] = match;
    spans.push(text.slice(position, match.index));
    if (directive) {
      const tag = TAGS[directive as keyof typeof TAGS];
      spans.push({ tag, children: tag === "code" ? [inner] : parseSpans(inner) });
      position = match.index + whole.length;
    } else {
      const url = whole.replace(whole.includes("(") ? /[.,;:!?']{1,5}$/ : /[.,;:!?')]{1,5}$/, "");
      spans.push(url.includes(":") ? { tag: "a", url } : url);
      position = match.index + url.length;
    }
  }
  return [...spans, text.slice(position)].filter(Boolean);
}

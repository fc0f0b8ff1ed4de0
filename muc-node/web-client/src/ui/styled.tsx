// Renders styled text as DOM nodes.
import { type ComponentChild, h } from "preact";
import { useMemo } from "preact/hooks";
import { splitMatches } from "../text/highlight";
import { splitMentions } from "../text/mentions";
import { parseSpans, parseStyling, type Styled } from "../text/styling";
import { withoutOverrides } from "../xmpp/stanza";

interface Emphasis {
  /** The words of a search. */
  search?: string;
  /** The URIs of the people whom the text mentions. */
  mentions?: string[];
}

export function emphasise(text: string, { search, mentions = [] }: Emphasis) {
  const parts = search ? splitMatches(text, search) : splitMentions(text, mentions);
  return parts.map((part, index) => (index % 2 ? h(search ? "mark" : "b", null, part) : part));
}

function toNode(styled: Styled, emphasis: Emphasis = {}): ComponentChild {
  if (typeof styled === "string") return emphasise(styled, emphasis);
  // A search result is itself a link, and links cannot nest.
  if (styled.tag === "a" && emphasis.search) return emphasise(styled.url, emphasis);
  if (styled.tag === "a")
    return (
      <a href={styled.url} dir="ltr" target="_blank" rel="noopener noreferrer">
        {styled.url}
      </a>
    );
  return h(
    styled.tag,
    { dir: styled.tag === "p" ? "auto" : undefined },
    styled.children.map((child) => toNode(child, emphasis)),
  );
}

export function StyledText({ text, search, mentions }: { text: string } & Emphasis) {
  return useMemo(
    () => (
      <div class="text">{parseStyling(withoutOverrides(text)).map((block) => toNode(block, { search, mentions }))}</div>
    ),
    [text, search, mentions],
  );
}

export function StyledLine({ text }: { text: string }) {
  return useMemo(() => <>{parseSpans(text).map((span) => toNode(span))}</>, [text]);
}

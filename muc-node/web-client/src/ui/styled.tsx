// Renders styled text as DOM nodes.
import { type ComponentChild, h } from "preact";
import { useMemo } from "preact/hooks";
import { splitMatches } from "../text/highlight";
import { parseSpans, parseStyling, type Styled } from "../text/styling";
import { withoutOverrides } from "../xmpp/stanza";

const highlight = (text: string, search: string) =>
  splitMatches(text, search).map((part, index) => (index % 2 ? <mark key={index}>{part}</mark> : part));

function toNode(styled: Styled, search?: string): ComponentChild {
  if (typeof styled === "string") return search ? highlight(styled, search) : styled;
  // A search result is itself a link, and links cannot nest.
  if (styled.tag === "a" && search) return highlight(styled.url, search);
  if (styled.tag === "a")
    return (
      <a href={styled.url} dir="ltr" target="_blank" rel="noopener noreferrer">
        {styled.url}
      </a>
    );
  return h(
    styled.tag,
    { dir: styled.tag === "p" ? "auto" : undefined },
    styled.children.map((child) => toNode(child, search)),
  );
}

export function StyledText({ text, search }: { text: string; search?: string }) {
  return useMemo(
    () => <div class="text">{parseStyling(withoutOverrides(text)).map((block) => toNode(block, search))}</div>,
    [text, search],
  );
}

export function StyledLine({ text }: { text: string }) {
  return useMemo(() => <>{parseSpans(text).map((span) => toNode(span))}</>, [text]);
}

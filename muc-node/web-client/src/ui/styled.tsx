// Renders styled text as DOM nodes.
import { type ComponentChild, h } from "preact";
import { useMemo } from "preact/hooks";
import { parseSpans, parseStyling, type Styled } from "../text/styling";
import { withoutOverrides } from "../xmpp/stanza";

function toNode(styled: Styled): ComponentChild {
  if (typeof styled === "string") return styled;
  if (styled.tag === "a")
    return (
      <a href={styled.url} dir="ltr" target="_blank" rel="noopener noreferrer">
        {styled.url}
      </a>
    );
  return h(styled.tag, { dir: styled.tag === "p" ? "auto" : undefined }, styled.children.map(toNode));
}

export function StyledText({ text }: { text: string }) {
  return useMemo(() => <div class="text">{parseStyling(withoutOverrides(text)).map(toNode)}</div>, [text]);
}

export function StyledLine({ text }: { text: string }) {
  return useMemo(() => <>{parseSpans(text).map(toNode)}</>, [text]);
}

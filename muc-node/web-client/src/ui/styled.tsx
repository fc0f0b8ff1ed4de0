// Renders styled text as DOM nodes.
import { type ComponentChild, h } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { loadShortCodes } from "../browser/short-codes";
import { directionOf } from "../text/direction";
import { splitMatches } from "../text/highlight";
import { mentionSplitter } from "../text/mentions";
import { mayHaveShortCode, parseSpans, type Styled } from "../text/spans";
import { parseStyling } from "../text/styling";
import type { Mention } from "../xmpp/entry";
import { withoutOverrides } from "../xmpp/stanza";

interface Rendering {
  /** The words of a search. */
  search?: string;
  split?: ReturnType<typeof mentionSplitter>;
  /** The tag that follows a mention. */
  siteOf?: (mention: Mention) => string | undefined;
  /** That of the links. */
  tabIndex?: number;
}

export function emphasise(text: string, { search, split, siteOf }: Rendering) {
  if (search) return splitMatches(text, search).map((part, index) => (index % 2 === 0 ? part : <mark>{part}</mark>));
  if (!split) return [text];
  return split(text).map(({ text: part, mention }) =>
    mention ? (
      <b
        class="named"
        dir="auto"
        title={mention.jid || undefined}
        data-site={mention.name.endsWith(part) ? siteOf?.(mention) : undefined}
      >
        {part}
      </b>
    ) : (
      part
    ),
  );
}

function toNode(styled: Styled, rendering: Rendering): ComponentChild {
  if (typeof styled === "string") return emphasise(styled, rendering);
  // A search result is itself a link, and links cannot nest.
  if (styled.tag === "a" && rendering.search) return <bdi dir="ltr">{emphasise(styled.text, rendering)}</bdi>;
  if (styled.tag === "a") {
    // The splitter counts every `@`.
    rendering.split?.(styled.text);
    return (
      <a href={styled.url} dir="ltr" target="_blank" rel="noopener noreferrer" tabIndex={rendering.tabIndex}>
        {styled.text}
      </a>
    );
  }
  const { tag, dir } = styled;
  const children = styled.children.map((child) => toNode(child, rendering));
  if (tag === "label" || tag === "emoji") return children;
  if (tag === "bullet" || tag === "number") return <span class={tag}>{children}</span>;
  return h(tag, { dir, style: tag === "li" ? { "--marker": markerLength(styled.children) } : undefined }, children);
}

const markerLength = ([marker]: Styled[]) =>
  typeof marker === "object" && marker.tag !== "a" ? marker.children.join("").length : 0;

/** The table of short codes, once it is needed and has arrived. */
export function useShortCodes(isNeeded: boolean) {
  const [table, setTable] = useState<ReadonlyMap<string, string>>();
  useEffect(() => {
    if (isNeeded) void loadShortCodes().then(setTable);
  }, [isNeeded]);
  return table;
}

interface Props extends Omit<Rendering, "split"> {
  text: string;
  mentions?: Mention[];
  unstyled?: boolean;
  /** Precedes the first line, and is not styled. */
  prefix?: string;
}

export function StyledText({ text, unstyled, prefix, search, mentions, siteOf, tabIndex }: Props) {
  const shortCodes = useShortCodes(useMemo(() => !unstyled && mayHaveShortCode(text), [text, unstyled]));
  // The caller's function is new in each render, but its results rarely change.
  const sites = mentions?.map((mention) => siteOf?.(mention) ?? "").join("\n");
  return useMemo(() => {
    const tagOf = (mention: Mention) => sites?.split("\n")[mentions?.indexOf(mention) ?? 0] || undefined;
    const blocks = parseStyling(withoutOverrides(text), { unstyled, shortCodes });
    const [first] = blocks;
    if (prefix && typeof first === "object" && first.tag === "p") first.children.unshift(prefix);
    else if (prefix) blocks.unshift({ tag: "p", children: [prefix] });
    const split = mentions?.length ? mentionSplitter((prefix ?? "") + text, mentions) : undefined;
    return <div class="text">{blocks.map((block) => toNode(block, { search, split, siteOf: tagOf, tabIndex }))}</div>;
  }, [text, unstyled, prefix, shortCodes, search, mentions, sites, tabIndex]);
}

export function StyledLine({ text, tabIndex }: { text: string; tabIndex?: number }) {
  const shortCodes = useShortCodes(useMemo(() => mayHaveShortCode(text), [text]));
  return useMemo(() => {
    const dir = directionOf(text);
    return <bdi dir={dir}>{parseSpans(text, { dir, shortCodes }).map((span) => toNode(span, { tabIndex }))}</bdi>;
  }, [text, shortCodes, tabIndex]);
}

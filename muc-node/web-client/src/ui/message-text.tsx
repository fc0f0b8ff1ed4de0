// The content of a message, with the marks that follow its last word.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { spoilerLabel } from "../text/format";
import { ACTION } from "../text/prose";
import { useShell } from "./hooks";
import { StyledText } from "./styled";

/** A longer text collapses. The style sheet shows fewer lines of it, so that there is always something to reveal. */
const MAX_OPEN_LINES = 20;
const LINE_CHARACTERS = 80;

const isLong = (text: string) =>
  text.split("\n").reduce((lines, { length }) => lines + (Math.ceil(length / LINE_CHARACTERS) || 1), 0) >
  MAX_OPEN_LINES;

interface Props {
  message: Message;
  room?: Room;
  tabIndex?: number;
  /** A link leads to the message, and may mean any part of it. */
  linked?: boolean;
  marks?: ComponentChildren;
  /** The files, which a spoiler hides too. */
  children?: ComponentChildren;
}

export function MessageText({ message, room, tabIndex, linked, marks, children }: Props) {
  const { removal, nick, mentioned, unstyled, spoiler } = message;
  const { name } = useShell().client.directory.person(message.jid, nick);
  const [choice, setChoice] = useState<boolean>();
  if (removal) {
    return (
      <div class="body">
        <span class="removed">{removal.moderated ? t.moderated(removal.reason) : t.deleted}</span>
        {marks}
      </div>
    );
  }
  const text = room?.textOf(message) ?? message.text;
  const action = text.startsWith(ACTION) && { prefix: `* ${name} `, text: text.slice(ACTION.length) };
  const isCollapsible = isLong(text);
  const isOpen = choice ?? !!linked;
  const toggle = ({ currentTarget }: Event) => {
    setChoice(!isOpen);
    // The start of the message can be many screens above the button.
    const article = (currentTarget as HTMLElement).closest("article");
    if (isOpen && article && article.getBoundingClientRect().top < 0) article.scrollIntoView();
  };
  const content = (
    <>
      {!text && children}
      <div class={isCollapsible && !isOpen ? "body collapsed" : "body"}>
        {text && (
          <StyledText
            text={text}
            {...action}
            mentions={text === message.text ? mentioned : undefined}
            siteOf={(mention) => room?.mentions.tagOfNamesake(mention)}
            unstyled={unstyled}
            tabIndex={tabIndex}
          />
        )}
        {isCollapsible && (
          <button class="expand" tabIndex={tabIndex} aria-expanded={isOpen} onClick={toggle}>
            {isOpen ? t.showLess : t.showMore}
          </button>
        )}
        {(message.edited || text !== message.text) && <small>{t.edited}</small>}
        {spoiler === undefined && marks}
      </div>
      {text && children}
    </>
  );
  if (spoiler === undefined) return content;
  return (
    <>
      <details class="spoiler">
        <summary tabIndex={tabIndex}>{spoilerLabel(spoiler)}</summary>
        {content}
      </details>
      {marks}
    </>
  );
}

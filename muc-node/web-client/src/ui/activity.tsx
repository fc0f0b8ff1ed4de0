// The line below a transcript: who is typing, and the ways to unread messages, to mentions and to the end.
import type { Ref } from "preact";
import { shortcutLetter } from "../browser/keyboard";
import { navigate } from "../browser/route";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { useWindowEvent } from "./hooks";
import { Icon, IconButton } from "./icon";
import { jumpToLatest, type Scroller } from "./scrolling";

function NextMention({ count, onClick }: { count: number; onClick: () => void }) {
  useWindowEvent("keydown", (event) => {
    if (shortcutLetter(event) !== "j" || event.shiftKey || document.querySelector("dialog")) return;
    event.preventDefault();
    onClick();
  });
  return (
    <button class="next-mention primary" aria-keyshortcuts="Control+J" onClick={onClick}>
      {t.nextMention}
      {count > 1 && ` (${count})`}
    </button>
  );
}

interface Props {
  room: Room;
  scroller: Scroller;
  linked?: string;
  barRef: Ref<HTMLDivElement>;
}

export function Activity({ room, scroller, linked, barRef }: Props) {
  const { history, inbox, typing, unread } = room;
  const { pending } = inbox;
  const isReady = room.state === "ready";
  const showNextMention = () => {
    const message = pending[0]?.id;
    if (message === linked) void scroller.open(message);
    else navigate({ room: room.jid, message });
  };
  return (
    <div class="activity" ref={barRef}>
      <p class="grow">{isReady ? typing.nicks.length > 0 && t.typing(typing.nicks) : room.refusal?.message}</p>
      <p role="status">{unread.held && t.markedUnread}</p>
      {isReady && scroller.hasUnread && unread.count > 0 && (
        <div class="unread-rest">
          <button title={t.jumpToUnread} onClick={() => void scroller.showFirstUnread()}>
            {t.unread(unread.label)}
          </button>
          <IconButton icon="check" label={t.markRead} onClick={() => unread.markAllRead()} />
        </div>
      )}
      {isReady && pending.length > 0 && !unread.held && (
        <NextMention count={pending.length} onClick={showNextMention} />
      )}
      {!history.following && (
        <button class="jump" onClick={() => jumpToLatest(room)}>
          <Icon name="down" />
          {t.jumpToLatest}
        </button>
      )}
    </div>
  );
}

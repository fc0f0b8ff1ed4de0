// The emoji picker. It loads the full list only when the user searches.
import { useCallback, useMemo, useState } from "preact/hooks";
import { loadScript } from "../../browser/scripts";
import { loadShortCodes } from "../../browser/short-codes";
import { t } from "../../text/catalogue";
import { Failure } from "../../xmpp/link";
import { Filter, Problem } from "../controls";
import { useLoaded, useShell } from "../hooks";
import { Icon } from "../icon";
import { Popover } from "./popover";

const COMMON = "👍 👎 ✅ ❌ 👀 🎉 ❤️ 🙏 😀 😂 🙂 😉 🤔 😮 😢 😅 👋 👏 💪 🚀 🔥 ⚠️ ❓ ☕".split(" ");
const MAX_RESULTS = 64;

async function loadSearch() {
  const [script, shortCodes] = await Promise.all([loadScript("emoji"), loadShortCodes()]);
  if (!script || !shortCodes) throw Failure.offline();
  return script.emojiSearch(shortCodes, COMMON);
}

interface Props {
  label: string;
  onPick: (emoji: string) => void;
}

function EmojiPicker({ label, anchor, onPick }: Props & { anchor: Element }) {
  const { showDialog } = useShell();
  const [filter, setFilter] = useState("");
  const isSearching = filter !== "";
  const { value, error } = useLoaded(useCallback(async () => (isSearching ? loadSearch() : undefined), [isSearching]));
  const found = useMemo(() => (filter ? value?.(filter).slice(0, MAX_RESULTS) : COMMON), [value, filter]);
  const pick = (emoji: string) => {
    showDialog();
    // Closing the dialog moves the focus, and `onPick` must have the last word.
    setTimeout(() => onPick(emoji));
  };
  const pickFirst = (event: Event) => {
    event.preventDefault();
    if (isSearching && found?.[0]) pick(found[0]);
  };
  // On a touch screen, a focused field would bring up the keyboard.
  const isTouch = matchMedia("(pointer: coarse)").matches;
  return (
    <Popover title={label} anchor={anchor}>
      <form onSubmit={pickFirst}>
        <Filter label={t.findEmoji} onChange={setFilter} />
      </form>
      <Problem error={error} />
      <div class={isSearching ? "emojis found" : "emojis"} data-empty={found ? t.noMatches : error ? "" : t.loading}>
        {found?.map((emoji, index) => (
          <button key={emoji} autofocus={isTouch && index === 0} onClick={() => pick(emoji)}>
            {emoji}
          </button>
        ))}
      </div>
    </Popover>
  );
}

export function EmojiButton({ label, onPick, tabIndex }: Props & { tabIndex?: number }) {
  const { showDialog } = useShell();
  return (
    <button
      type="button"
      class="icon"
      tabIndex={tabIndex}
      aria-label={label}
      aria-haspopup="dialog"
      title={label}
      onClick={({ currentTarget }) => showDialog(<EmojiPicker label={label} anchor={currentTarget} onPick={onPick} />)}
    >
      <Icon name="emoji" />
    </button>
  );
}

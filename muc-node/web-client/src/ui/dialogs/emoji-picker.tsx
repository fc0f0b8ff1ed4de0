// The emoji picker. It loads the full list only when the user searches.
import emojiUrl from "emojilib";
import { useCallback, useState } from "preact/hooks";
import { t } from "../../text/catalogue";
import { matches } from "../../text/format";
import { Failure } from "../../xmpp/link";
import { Filter, Problem } from "../controls";
import { useLoaded, useShell } from "../hooks";
import { Dialog } from "./dialog";

const COMMON = "👍 👎 ✅ ❌ 👀 🎉 ❤️ 🙏 😀 😂 🙂 😉 🤔 😮 😢 😅 👋 👏 💪 🚀 🔥 ⚠️ ❓ ☕".split(" ");
const MAX_RESULTS = 64;

async function fetchKeywords() {
  return Object.entries((await (await fetch(emojiUrl)).json()) as Record<string, string[]>);
}

export function EmojiPicker({ title, onPick }: { title: string; onPick: (emoji: string) => void }) {
  const { showDialog } = useShell();
  const [filter, setFilter] = useState("");
  const isSearching = filter !== "";
  const { value, error } = useLoaded(
    useCallback(async () => (isSearching ? fetchKeywords() : undefined), [isSearching]),
  );
  const found = value?.filter(([emoji, words]) => matches(emoji + words.join(" ").replaceAll("_", " "), filter));
  const pick = (emoji: string) => {
    showDialog();
    // The page is inert until the dialog has closed.
    setTimeout(() => onPick(emoji));
  };
  return (
    <Dialog title={title}>
      <Filter label={t.findEmoji} onChange={setFilter} />
      <Problem error={error && Failure.offline()} />
      <div class="emojis" data-empty={t.noMatches}>
        {(found?.slice(0, MAX_RESULTS).map(([emoji]) => emoji) ?? COMMON).map((emoji) => (
          <button key={emoji} onClick={() => pick(emoji)}>
            {emoji}
          </button>
        ))}
      </div>
    </Dialog>
  );
}

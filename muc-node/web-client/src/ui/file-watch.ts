// Follows the transfer of a file that is on the screen.
import { useEffect, useRef, useState } from "preact/hooks";
import { FileWatch, MIN_POLL_INTERVAL_MS } from "../state/files";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { formatSize } from "../text/format";
import type { Attachment } from "../xmpp/files";
import { useShell } from "./hooks";

/** A file causes requests only while it is on the screen. */
export function useWatch(room: Room, file: Attachment) {
  const { client } = useShell();
  const ref = useRef<HTMLDivElement>(null);
  const [watch] = useState(() => new FileWatch(room.context, file));
  // A room with a password serves its files only after the join.
  const isActive = client.connected && room.state === "ready" && !watch.isFinal;
  useEffect(() => {
    if (!isActive || !ref.current) return;
    let isVisible = false;
    const poll = () => {
      if (isVisible && !document.hidden) void watch.poll();
    };
    const observer = new IntersectionObserver((changes) => {
      isVisible = !!changes.at(-1)?.isIntersecting;
      poll();
    });
    observer.observe(ref.current);
    const timer = setInterval(poll, MIN_POLL_INTERVAL_MS / 2);
    return () => {
      observer.disconnect();
      clearInterval(timer);
    };
  }, [watch, isActive]);
  return { ref, watch };
}

export function describeState({ status, gone }: FileWatch, connected: boolean): { detail: string; progress?: number } {
  if (gone) return { detail: t.fileGone };
  if (!status) return { detail: connected ? t.loading : t.fileOffline };
  const { state, size, variants } = status;
  if (state === "transferring" && size) {
    const { reduced, original } = variants;
    // On a slow link, minutes pass before the original starts.
    const part = reduced && !reduced.complete && !original?.received ? reduced : { received: 0, size, ...original };
    const text = part === reduced ? t.previewArriving : t.arriving;
    return { detail: text(formatSize(part.received), formatSize(part.size)), progress: part.received / part.size };
  }
  return { detail: [size && formatSize(size), t.fileStates.get(state)].filter(Boolean).join(" · ") };
}

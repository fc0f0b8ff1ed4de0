// Keeps the counts of the open room, and the presence of the people on the screen, current.
import { useEffect } from "preact/hooks";
import type { Room } from "../state/room";

const MAX_FOLLOWED_AUTHORS = 50;
/** A room forgets its watchers when it moves to another node. */
const POLL_INTERVAL_MS = 60_000;

/** Follows the occupant with this `id`, or else the authors of the loaded messages. */
export function useFollowedPeople(room: Room | undefined, id?: string) {
  const members = room?.state === "ready" && !room.bookmark.partner ? room.members : undefined;
  const version = members?.version;
  const messages = room?.history.messages;
  useEffect(() => {
    const authors = new Set(
      messages
        ?.map(({ nick }) => nick)
        .filter(Boolean)
        .reverse(),
    );
    void (id ? members?.follow([], [id]) : members?.follow([...authors].slice(0, MAX_FOLLOWED_AUTHORS)));
  }, [members, version, messages, id]);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || members?.outdate(), POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [members]);
}

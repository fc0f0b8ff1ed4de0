// The label of an urgent message, and the bar that keeps it in view while a backlog arrives behind it.
import { href } from "../browser/route";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { summaryOf } from "../text/format";
import { Icon, IconButton } from "./icon";
import { PersonName } from "./person-name";

export function UrgentLabel() {
  return (
    <span class="urgent-label">
      <Icon name="urgent" />
      {t.urgent}
    </span>
  );
}

export function UrgentBar({ room }: { room: Room }) {
  const { pinned, history } = room;
  if (!pinned) return null;
  // Only a loaded message reflects its corrections and its removal.
  const message = history.messages.find(({ id }) => id === pinned.id);
  const isInView = history.following && message === history.messages.at(-1);
  if (message?.removal || isInView) return null;
  return (
    <p class="urgent-bar">
      <UrgentLabel />
      <a class="grow" href={href({ room: room.jid, message: pinned.id })}>
        <PersonName person={room.authorOf(pinned)} /> {message && summaryOf(message)}
      </a>
      <IconButton icon="close" label={t.close} onClick={() => room.unpin()} />
    </p>
  );
}

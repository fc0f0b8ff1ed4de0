// The messages in a room's outbox.
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { describe } from "../text/format";
import { Avatar } from "./avatar";
import { StyledText } from "./styled";
import { UrgentLabel } from "./urgent";

export function Unsent({ room }: { room: Room }) {
  const { outbox, state } = room;
  const progress = state === "ready" ? t.sending : state === "refused" ? t.notSent : t.queued;
  return (
    <>
      {outbox.items.map((item) => (
        <div key={item.id} class="message pending">
          <Avatar name={room.nick} />
          <header>
            <bdi class="author">{room.nick}</bdi>
            {item.draft.urgent && <UrgentLabel />}
            {!item.held && <small>{progress}</small>}
            {item.held && <button onClick={() => outbox.retry(item)}>{t.sendAgain}</button>}
            {(item.held || state !== "ready") && <button onClick={() => outbox.remove(item.id)}>{t.discard}</button>}
          </header>
          <StyledText text={item.draft.text} />
          {item.held && (
            <p class="problem">
              {t.notSent} {describe(item.held)}
            </p>
          )}
        </div>
      ))}
    </>
  );
}

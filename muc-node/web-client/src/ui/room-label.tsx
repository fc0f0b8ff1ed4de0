// The name and the marks of a room or a conversation in a list.
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Avatar } from "./avatar";
import { Icon } from "./icon";

export function RoomLabel({ room }: { room: Room }) {
  const { partner, presentPartner } = room;
  const { count, mentions, more } = room.unread;
  const total = `${count}${more ? "+" : ""}`;
  const hasFailure = room.outbox.items.some((item) => item.held) || room.uploads.items.some((item) => item.error);
  return (
    <>
      {partner ? (
        <Avatar name={room.name} seed={partner.jid} jid={partner.jid} hash={presentPartner?.avatar} />
      ) : (
        <Icon name="room" />
      )}
      <bdi class="grow" title={partner?.jid}>
        {room.name}
        {partner?.site && <small class="grow">{partner.site}</small>}
      </bdi>
      {(hasFailure || (room.hasUnsent && room.state !== "ready")) && <small>{t.unsent}</small>}
      {mentions > 0 && !partner && (
        <span class="badge mentions" role="img" aria-label={t.mentions(mentions)}>
          @{mentions}
        </span>
      )}
      {count > 0 && (
        <span class={partner ? "badge count mentions" : "badge count"} role="img" aria-label={t.unread(total)}>
          {total}
        </span>
      )}
    </>
  );
}

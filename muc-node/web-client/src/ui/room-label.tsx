// The name and the marks of a room or a conversation in a list.
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Avatar } from "./avatar";
import { Icon } from "./icon";
import { PersonName } from "./person-name";
import { UrgentCount } from "./urgent";

export function RoomLabel({ room }: { room: Room }) {
  const { partner, presentPartner } = room;
  const { count, label: total } = room.unread;
  const mentions = room.inbox.count - room.listed.length;
  const hasFailure = room.outbox.items.some((item) => item.held) || room.uploads.items.some((item) => item.error);
  return (
    <>
      {partner ? (
        <Avatar name={room.name} seed={partner.jid} jid={partner.jid} hash={presentPartner?.avatar} />
      ) : (
        <Icon name="room" />
      )}
      <bdi class="grow" title={partner?.jid}>
        {partner?.user ? <PersonName person={{ ...partner, site: "" }} /> : room.name}
        {partner?.site && <small class="grow">{partner.site}</small>}
      </bdi>
      {(hasFailure || (room.hasUnsent && room.state !== "ready")) && <small>{t.unsent}</small>}
      <UrgentCount count={room.alerts.urgentCount} />
      {mentions > 0 && (!partner || count === 0) && (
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

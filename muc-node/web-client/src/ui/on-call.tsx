// Who is on call, the dialog that changes it, and the warning when a page would not arrive.
import { useCallback, useState } from "preact/hooks";
import { href } from "../browser/route";
import { isGuest } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { formatNames } from "../text/format";
import { handOver } from "../xmpp/administration";
import { PersonLabel } from "./choices";
import { Filter, Problem } from "./controls";
import { Dialog } from "./dialogs/dialog";
import { useAction, useLoaded, useShell } from "./hooks";
import { Icon } from "./icon";

export const mayHandOver = ({ context, occupancy }: Room) =>
  !isGuest(context.account.jid) && occupancy.self?.role !== "visitor";

function statusOf(room: Room) {
  const { onCall } = room.alerts.listing;
  if (!onCall) return t.nobodyOnCall;
  return onCall.isOwn ? t.youAreOnCall : t.isOnCall(formatNames([onCall.nick]));
}

export function OnCallDialog({ room }: { room: Room }) {
  const { client, showDialog } = useShell();
  const [search, setSearch] = useState("");
  const { busy, error, run } = useAction();
  const { onCall } = room.alerts.listing;
  const { value: found } = useLoaded(useCallback(() => room.mentions.search(search.trim()), [room, search]));
  const people = [...new Map(found?.map((person) => [person.jid || person.name, person])).values()].filter(
    ({ jid, name }) =>
      name !== onCall?.nick && (jid ? jid !== client.account.jid && !isGuest(jid) : name !== room.nick),
  );
  const button = (label: string, name: string, className?: string) => {
    const choose = async () => {
      await handOver(client.link, room.jid, name);
      showDialog();
    };
    return (
      <button class={className} disabled={busy} onClick={() => run(choose)}>
        {label}
      </button>
    );
  };
  return (
    <Dialog title={t.onCall}>
      <div>
        <b>{statusOf(room)}</b>
        <p>
          <small>{t.onCallHint}</small>
        </p>
      </div>
      <div class="buttons duty">
        {!onCall?.isOwn && button(t.takeOver, "me", "primary")}
        {onCall && button(t.endOnCall, "nobody")}
      </div>
      <Problem error={error} />
      <Filter label={t.filterPeople} onChange={setSearch} />
      {search && found && people.length === 0 && (
        <p class="empty" role="status">
          {t.noMatches}
        </p>
      )}
      <ul class="listing">
        {people.map((person) => (
          <li key={person.jid || person.name}>
            <PersonLabel person={person} />
            {button(t.handOver, `@${person.jid || person.name}`)}
          </li>
        ))}
      </ul>
    </Dialog>
  );
}

/** Appears in a room that pages for a webhook, or in which somebody is on call. */
export function OnCallFact({ room }: { room: Room }) {
  const { showDialog } = useShell();
  const { onCall, pageable } = room.alerts.listing;
  if (!onCall && pageable === undefined) return null;
  return (
    <button
      class="on-call"
      data-person={onCall && (onCall.isOwn ? "own" : "other")}
      aria-haspopup="dialog"
      disabled={!mayHandOver(room)}
      onClick={() => showDialog(<OnCallDialog room={room} />)}
    >
      <Icon name="bell" />
      <span class="grow">{statusOf(room)}</span>
    </button>
  );
}

export function PagingWarning({ room }: { room: Room }) {
  const { account } = useShell().client;
  const { onCall, pageable } = room.alerts.listing;
  if (room.state !== "ready" || (pageable !== 0 && onCall?.isPageable !== false)) return null;
  const other = pageable !== 0 && !onCall?.isOwn && onCall;
  const own = pageable === 0 ? t.nobodyPageable : t.youAreNotPageable;
  return (
    <p class="unpageable" role="status">
      <Icon name="urgent" />
      <span>
        {other ? t.notPageable(formatNames([other.nick])) : own}{" "}
        {!other && !isGuest(account.jid) && (
          <a href={account.push?.ntfy ? "/account#ntfy" : href({ page: "notifications" })}>{t.setUpPages}</a>
        )}
      </span>
    </p>
  );
}

// Invites people from the site's list, from the user's other rooms, or by address.
import { useState } from "preact/hooks";
import { invitePerson, withTyped } from "../../state/people";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { Avatar } from "../avatar";
import { Filter, Problem } from "../controls";
import { useAction, usePeople, useShell } from "../hooks";
import { Dialog } from "./dialog";

export function Invite({ room }: { room: Room }) {
  const { client } = useShell();
  const [search, setSearch] = useState("");
  const [invited, setInvited] = useState<string[]>([]);
  const { error, run } = useAction();
  const candidates = withTyped(client.account, usePeople(search), search.trim());
  const send = async (jid: string) => {
    await invitePerson(client, room.jid, jid);
    setInvited((earlier) => [...earlier, jid]);
  };
  return (
    <Dialog title={t.invitePeople}>
      <Filter label={t.inviteSearch} onChange={setSearch} />
      <Problem error={error} />
      {!client.account.people && <small>{t.peopleUnlisted}</small>}
      <ul class="listing">
        {candidates.map(({ jid, name }) => (
          <li key={jid} data-listing={jid}>
            <Avatar name={name} />
            <div class="grow">
              <b>{name}</b>
              <small>{jid}</small>
            </div>
            {invited.includes(jid) ? (
              <small role="status">{t.invited}</small>
            ) : (
              <button onClick={() => run(() => send(jid))}>{t.invite}</button>
            )}
          </li>
        ))}
      </ul>
    </Dialog>
  );
}

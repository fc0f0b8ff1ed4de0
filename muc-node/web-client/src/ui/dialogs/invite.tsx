// Invites people from the fleet's list, from the user's other rooms, or by address.
import { useState } from "preact/hooks";
import { invitePerson } from "../../state/people";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { PersonLabel } from "../choices";
import { Filter, Problem } from "../controls";
import { useAction, usePeople, useShell } from "../hooks";
import { Dialog } from "./dialog";

export function Invite({ room, name = "" }: { room: Room; name?: string }) {
  const { client } = useShell();
  const [search, setSearch] = useState(name);
  const [invited, setInvited] = useState<string[]>([]);
  const { error, run } = useAction();
  const { people, absence } = usePeople(search);
  const send = async (jid: string) => {
    await invitePerson(client, room.jid, jid);
    setInvited((earlier) => [...earlier, jid]);
  };
  return (
    <Dialog title={t.invitePeople}>
      <Filter label={t.inviteSearch} defaultValue={name} onChange={setSearch} />
      <Problem error={error} />
      {!client.account.people && <small>{t.peopleUnlisted}</small>}
      {absence && (
        <p class="empty" role="status">
          {absence}
        </p>
      )}
      <ul class="listing">
        {people.map((person) => (
          <li key={person.jid} data-listing={person.jid}>
            <PersonLabel person={person} />
            {invited.includes(person.jid) ? (
              <small role="status">{t.invited}</small>
            ) : (
              <button onClick={() => run(() => send(person.jid))}>{t.invite}</button>
            )}
          </li>
        ))}
      </ul>
    </Dialog>
  );
}

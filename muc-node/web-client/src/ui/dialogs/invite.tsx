// Invites people from the site's list, from the user's other rooms, or by address.
import { useCallback, useState } from "preact/hooks";
import type { Client } from "../../state/client";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { matches } from "../../text/format";
import { invite } from "../../xmpp/administration";
import { fetchPeople } from "../../xmpp/discovery";
import { Failure } from "../../xmpp/link";
import { domain, localpart } from "../../xmpp/stanza";
import { Avatar } from "../avatar";
import { Filter, Problem } from "../controls";
import { useAction, useLoaded, useShell } from "../hooks";
import { Dialog } from "./dialog";

const MAX_CANDIDATES = 50;

async function findCandidates({ account, link, sortedRooms }: Client, search: string) {
  const home = domain(account.jid);
  const occupants = sortedRooms.flatMap((room) => [...room.occupancy.occupants.values()]);
  const names = new Map(
    occupants
      .filter(({ jid, nick }) => domain(jid) === home && matches(nick, search))
      .map(({ jid, nick }) => [jid, nick]),
  );
  for (const { jid, name } of account.people ? await fetchPeople(link, search) : []) names.set(jid, name);
  names.delete(account.jid);
  if (names.size === 0 && /^\S+$/.test(search))
    names.set((search.includes("@") ? search : `${search}@${home}`).toLowerCase(), search);
  return [...names].slice(0, MAX_CANDIDATES);
}

/** Whether the site's list of people shows that nobody has the address. Guests are not in that list. */
async function isUnknown({ account, link }: Client, jid: string) {
  if (!account.people || domain(jid) !== domain(account.jid) || jid.startsWith("guest-")) return false;
  return !(await fetchPeople(link, localpart(jid))).some((person) => person.jid === jid);
}

export function Invite({ room }: { room: Room }) {
  const { client } = useShell();
  const [search, setSearch] = useState("");
  const [invited, setInvited] = useState<string[]>([]);
  const { error, run } = useAction();
  const candidates = useLoaded(useCallback(() => findCandidates(client, search.trim()), [client, search]));
  const send = async (jid: string) => {
    if (await isUnknown(client, jid)) throw new Failure("unknown-person");
    await invite(client.link, room.jid, jid);
    setInvited((earlier) => [...earlier, jid]);
  };
  return (
    <Dialog title={t.invitePeople}>
      <Filter label={t.inviteSearch} onChange={setSearch} />
      <Problem error={error ?? candidates.error} />
      {!client.account.people && <small>{t.inviteUnchecked}</small>}
      <ul class="listing">
        {candidates.value?.map(([jid, name]) => (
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

// Starts a private conversation, and lists the people whom the user blocks.
import { useEffect, useState } from "preact/hooks";
import { navigate } from "../../browser/route";
import type { Client } from "../../state/client";
import { canConverse, isAddress, isGuest, isRemote } from "../../state/people";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import type { Occupant } from "../../xmpp/presence";
import { MAX_CHOICES, personChoice, useChoices } from "../choices";
import { Filter, Problem } from "../controls";
import { useAction, usePeople, useShell } from "../hooks";
import { Dialog } from "./dialog";

export async function openConversation(client: Client, jid: string, text = "") {
  const room = await client.startConversation(jid);
  if (text) room.send({ text });
  navigate({ room: room.jid });
}

/** Uses a stored conversation if one is certain to work, and otherwise private messages through the room. */
export async function writePrivately(
  client: Client,
  room: Room,
  person: Pick<Occupant, "id" | "nick" | "jid">,
  text = "",
) {
  if (canConverse(client.account, person.jid) && !isRemote(client.account, person.jid))
    return openConversation(client, person.jid, text);
  const chat = client.privateChats.open(room.jid, person.id, person.nick);
  if (text) client.privateChats.send(room, chat, text);
  navigate({ room: room.jid, person: person.id });
}

export function NewConversation() {
  const { client, showDialog } = useShell();
  const { account, blocklist } = client;
  const [search, setSearch] = useState("");
  const { error, run } = useAction();
  useEffect(() => void blocklist.refresh(), [blocklist]);
  const { people, absence } = usePeople(search);
  const start = (jid: string) => run(() => openConversation(client, jid).then(() => showDialog()));
  const choices = useChoices(
    people
      .filter(({ jid }) => !isGuest(jid))
      .slice(0, MAX_CHOICES)
      .map((person) => personChoice(person, start)),
  );
  return (
    <Dialog title={t.newConversation}>
      <Filter
        label={t.inviteSearch}
        value={search}
        onChange={setSearch}
        onKeyDown={choices.handleKey}
        {...choices.fieldAttributes}
      />
      <Problem error={error} />
      {!account.people && <small>{t.peopleUnlisted}</small>}
      {choices.list}
      {absence && (
        <p class="empty" role="status">
          {absence}
        </p>
      )}
      {account.otherSites && absence && !isAddress(search.trim()) && <small>{t.otherSiteHint}</small>}
      {blocklist.all.length > 0 && (
        <section>
          <h3>{t.blockedPeople}</h3>
          <ul class="listing">
            {blocklist.all.map((jid) => (
              <li key={jid}>
                <span class="grow">{jid}</span>
                <button onClick={() => run(() => blocklist.change("unblock", jid))}>{t.unblock}</button>
              </li>
            ))}
          </ul>
        </section>
      )}
    </Dialog>
  );
}

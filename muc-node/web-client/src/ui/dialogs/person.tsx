// A person's card, and a moderator's actions on the person.
import { canConverse, isRemote, labelOf } from "../../state/people";
import type { Room } from "../../state/room";
import { endsMembership } from "../../state/target";
import { t } from "../../text/catalogue";
import { setRights } from "../../xmpp/administration";
import type { Occupant } from "../../xmpp/presence";
import { domain } from "../../xmpp/stanza";
import { Avatar } from "../avatar";
import { Input, Problem, Select } from "../controls";
import { useAction, useShell } from "../hooks";
import { Dialog, FormDialog } from "./dialog";
import { openConversation, writePrivately } from "./new-conversation";

interface Props {
  room: Room;
  /** Only a person who is present has a role. */
  person: Pick<Occupant, "id" | "nick" | "jid"> & Partial<Occupant>;
}

type Change = { role: string } | { affiliation: string };

export function Person({ room, person: given }: Props) {
  const { client, showDialog } = useShell();
  const { error, run } = useAction();
  // The occupant may have been looked up since the card opened. The nickname may have another holder by now.
  const person = [...room.occupancy.occupants.values()].find(({ id }) => id === given.id) ?? given;
  const { id, nick, jid } = person;
  const shown = room.authorOf({ nick, jid: room.info?.showsAddresses === false ? "" : jid });
  const isOther = id !== room.ownId;
  const apply = async (rights: Change, reason = "") => {
    if ("affiliation" in rights) return setRights(client.link, room.jid, { jid, ...rights }, reason);
    const current = await room.members.findById(id);
    if (!current) throw new Error(t.absent(labelOf(shown)));
    return setRights(client.link, room.jid, { nick: current.nick, ...rights }, reason);
  };
  const change = (rights: Change) => run(() => apply(rights).then(() => showDialog()));
  const expel = (title: string, action: string, rights: Change) =>
    showDialog(
      <FormDialog title={title} action={action} danger onSubmit={(field) => apply(rights, field("reason"))}>
        <Input label={t.reason} name="reason" />
      </FormDialog>,
    );
  const removal = endsMembership(room, jid) ? { affiliation: "none" } : person.role && { role: "none" };
  const write = () => run(() => writePrivately(client, room, person).then(() => showDialog()));
  const converse = () => run(() => openConversation(client, jid).then(() => showDialog()));
  const isStored = canConverse(client.account, jid);
  // Another site may take no conversations, so both ways are offered.
  const offersUnstored = person.role && (!isStored || isRemote(client.account, jid));
  return (
    <Dialog title={shown.name}>
      <div class="profile">
        <Avatar name={shown.name} seed={shown.jid} jid={`${room.jid}/${nick}`} hash={person.avatar} />
        <p>
          {jid && <b>{client.directory.siteName(domain(jid))}</b>}
          <small>{jid}</small>
          <small>{nick !== shown.name && t.nicknameHere(nick)}</small>
          <small>{person.role && (person.status || t.availabilities.get(person.show ?? ""))}</small>
          <small>{person.hats?.join(", ")}</small>
        </p>
      </div>
      {isOther && room.isModerator && person.role && (
        <Select label={t.role} options={t.roles} value={person.role} onChange={(role) => change({ role })} />
      )}
      {isOther && room.isAdmin && jid && person.affiliation && (
        <Select
          label={t.rights}
          options={t.affiliations}
          value={person.affiliation}
          onChange={(affiliation) => change({ affiliation })}
        />
      )}
      {isOther && !jid && <small>{t.addressHidden(nick)}</small>}
      <Problem error={error} />
      {isOther && room.isModerator && (
        <div class="buttons">
          {removal && <button onClick={() => expel(t.kickPerson(labelOf(shown)), t.kick, removal)}>{t.kick}</button>}
          {room.isAdmin && jid && (
            <button onClick={() => expel(t.banPerson(labelOf(shown)), t.ban, { affiliation: "outcast" })}>
              {t.ban}
            </button>
          )}
        </div>
      )}
      {isOther && (
        <div class="buttons">
          {offersUnstored && (
            <button class={isStored ? undefined : "primary"} onClick={write}>
              {t.writeUnstored}
            </button>
          )}
          {isStored && (
            <button class="primary" onClick={converse}>
              {t.writePrivately}
            </button>
          )}
        </div>
      )}
    </Dialog>
  );
}

// An occupant's profile, and a moderator's actions on the occupant.
import { canConverse, isRemote } from "../../state/people";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { type Rights, setRights } from "../../xmpp/administration";
import type { Occupant } from "../../xmpp/presence";
import { Avatar } from "../avatar";
import { Input, Problem, Select } from "../controls";
import { useAction, useShell } from "../hooks";
import { Dialog, FormDialog } from "./dialog";
import { NewConversation, openConversation, writePrivately } from "./new-conversation";

export function Person({ room, person }: { room: Room; person: Occupant }) {
  const { client, showDialog } = useShell();
  const { error, run } = useAction();
  const { id, nick, jid } = person;
  const isOther = id !== room.ownId;
  const change = (rights: Rights) => run(() => setRights(client.link, room.jid, rights).then(() => showDialog()));
  const expel = (title: string, action: string, rights: Rights) =>
    showDialog(
      <FormDialog
        title={title}
        action={action}
        danger
        onSubmit={(field) => setRights(client.link, room.jid, rights, field("reason"))}
      >
        <Input label={t.reason} name="reason" />
      </FormDialog>,
    );
  const write = () => run(() => writePrivately(client, room, person).then(() => showDialog()));
  const needsAddress = isOther && !jid && client.account.conversations;
  // The person's site may take no conversations, so both ways are offered.
  const crossesSites = canConverse(client.account, jid) && isRemote(client.account, jid);
  const converse = crossesSites ? () => run(() => openConversation(client, jid).then(() => showDialog())) : write;
  return (
    <Dialog title={nick}>
      <div class="profile">
        <Avatar name={nick} jid={`${room.jid}/${nick}`} hash={person.avatar} />
        <p>
          {person.status || t.availabilities.get(person.show)}
          <small>{jid}</small>
          <small>{person.hats.join(", ")}</small>
        </p>
      </div>
      {isOther && room.isModerator && (
        <Select label={t.role} options={t.roles} value={person.role} onChange={(role) => change({ nick, role })} />
      )}
      {isOther && room.isAdmin && jid && (
        <Select
          label={t.rights}
          options={t.affiliations}
          value={person.affiliation}
          onChange={(affiliation) => change({ jid, affiliation })}
        />
      )}
      {needsAddress && (
        <small>
          {t.addressHidden(nick)} {t.pickAccount}
        </small>
      )}
      <Problem error={error} />
      {isOther && (
        <div class="buttons">
          {room.isModerator && (
            <button onClick={() => expel(t.kickPerson(nick), t.kick, { nick, role: "none" })}>{t.kick}</button>
          )}
          {room.isAdmin && jid && (
            <button onClick={() => expel(t.banPerson(nick), t.ban, { jid, affiliation: "outcast" })}>{t.ban}</button>
          )}
          {(needsAddress || crossesSites) && <button onClick={write}>{t.writeUnstored}</button>}
          <button class="primary" onClick={needsAddress ? () => showDialog(<NewConversation name={nick} />) : converse}>
            {t.writePrivately}
          </button>
        </div>
      )}
    </Dialog>
  );
}

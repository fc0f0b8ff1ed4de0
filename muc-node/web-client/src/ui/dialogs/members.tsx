// Lists and changes a room's owners, admins, members and bans.
import { useCallback, useState } from "preact/hooks";
import { resolveMember } from "../../state/people";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { matches } from "../../text/format";
import { AFFILIATIONS, fetchAffiliated, setRights } from "../../xmpp/administration";
import { ignoreRefusal } from "../../xmpp/link";
import { Filter, Form, Input, Problem, Select } from "../controls";
import { useAction, useLoaded, useShell } from "../hooks";
import { Dialog } from "./dialog";

const MAX_LISTED_MEMBERS = 100;

async function fetchMembers({ context, jid }: Room) {
  // An admin may not be allowed to read every list.
  const lists = await Promise.all(
    AFFILIATIONS.map((affiliation) => fetchAffiliated(context.link, jid, affiliation).catch(ignoreRefusal)),
  );
  return lists.flatMap((list) => list ?? []);
}

export function Members({ room }: { room: Room }) {
  const { client } = useShell();
  const [filter, setFilter] = useState("");
  const [newAffiliation, setNewAffiliation] = useState("member");
  const [request, setRequest] = useState(() => fetchMembers(room));
  const loaded = useLoaded(useCallback(() => request, [request]));
  const { error, run } = useAction();
  const change = async (jid: string, affiliation: string) => {
    await setRights(room.context.link, room.jid, { jid, affiliation });
    setRequest(fetchMembers(room));
  };
  const members = loaded.value?.filter(({ jid }) => matches(jid, filter)) ?? [];
  return (
    <Dialog title={t.members}>
      <Filter label={t.filterPeople} onChange={setFilter} />
      <Problem error={error ?? loaded.error} />
      <ul class="listing">
        {members.slice(0, MAX_LISTED_MEMBERS).map(({ jid, affiliation, reason }) => (
          <li key={jid} data-listing={jid}>
            <div class="grow">
              {jid}
              <small>{reason}</small>
            </div>
            <Select
              label={t.rightsOf(jid)}
              options={t.affiliations}
              value={affiliation}
              onChange={(value) => run(() => change(jid, value))}
            />
          </li>
        ))}
      </ul>
      {members.length > MAX_LISTED_MEMBERS && <small>{t.andMore(members.length - MAX_LISTED_MEMBERS)}</small>}
      <Form
        action={t.add}
        onSubmit={async (field) => change(await resolveMember(client, field("jid").trim()), newAffiliation)}
      >
        <Input label={t.address} name="jid" pattern=".*\S.*" autocapitalize="none" required />
        <Select label={t.rights} options={t.affiliations} value={newAffiliation} onChange={setNewAffiliation} />
      </Form>
    </Dialog>
  );
}

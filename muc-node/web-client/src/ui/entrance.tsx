// A room that the user has not joined, or that has refused or removed the user.
import { useCallback, useEffect } from "preact/hooks";
import { currentRoute, href } from "../browser/route";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { describe } from "../text/format";
import { fetchRoomInfo, locateRoom } from "../xmpp/discovery";
import { failedWith } from "../xmpp/link";
import { localpart } from "../xmpp/stanza";
import { Form, Input } from "./controls";
import { LeaveRoom } from "./dialogs/room-actions";
import { Header } from "./header";
import { useLoaded, useShell } from "./hooks";
import { OutsideAlerts, OutsideRow } from "./inbox-view";
import { Report } from "./report";
import { Unsent } from "./unsent";

export function Entrance({ jid, room }: { jid: string; room?: Room }) {
  const { client, showDialog } = useShell();
  const { link, account, connected } = client;
  const { value: info } = useLoaded(
    useCallback(async () => (connected ? fetchRoomInfo(link, jid) : undefined), [link, connected, jid]),
  );
  const { value: local } = useLoaded(
    useCallback(
      async () => (connected ? locateRoom(link, account.roomDomain, jid) : undefined),
      [link, account, connected, jid],
    ),
  );
  // A bookmark of another site's address stays on this page, where the user can remove it.
  useEffect(() => {
    if (local && local !== jid && !room) location.replace(href({ ...currentRoute(), room: local }));
  }, [local, jid, room]);
  const refusal = room?.refusal;
  const open = client.outsideMentions.open.filter((mention) => mention.room === jid);
  const mentions = client.outsideMentions.plain.filter((mention) => mention.room === jid);
  const join = (field: (name: string) => string) =>
    client.join({
      jid,
      nick: field("nick").trim() || room?.bookmark.nick,
      password: field("password") || room?.bookmark.password,
    });
  return (
    <section class="view">
      <Header title={info?.name || room?.name || localpart(jid)} subtitle={info?.description}>
        {room && <button onClick={() => showDialog(<LeaveRoom room={room} />)}>{t.leave}</button>}
      </Header>
      {open.length + mentions.length > 0 && (
        <div class="page inbox stack outside">
          {open.map((mention) => (
            <OutsideAlerts key={mention.id} mention={mention} />
          ))}
          {mentions.map((mention) => (
            <OutsideRow key={mention.id} mention={mention} />
          ))}
        </div>
      )}
      {(room || client.connected) && (
        <div class="entrance">
          <Form action={refusal ? t.tryAgain : t.join} onSubmit={join}>
            <h2>{refusal ? (t.refusals.get(refusal.condition) ?? describe(refusal)) : t.notJoined}</h2>
            {refusal?.message && failedWith(refusal, "banned", "kicked", "gone") && (
              <p>{t.reasonGiven(refusal.message)}</p>
            )}
            {failedWith(refusal, "not-authorized") && (
              <Input label={t.roomPassword} name="password" type="password" required />
            )}
            {failedWith(refusal, "conflict", "jid-malformed", "not-acceptable") && (
              <Input label={t.nickname} name="nick" required />
            )}
          </Form>
        </div>
      )}
      {room && <Unsent room={room} />}
      <Report place={jid} />
    </section>
  );
}

// The panel with a private conversation's other person and actions.
import { isRemote } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Avatar } from "./avatar";
import { Problem, Select } from "./controls";
import { FormDialog } from "./dialogs/dialog";
import { LeaveRoom } from "./dialogs/room-actions";
import { useAction, useShell } from "./hooks";
import { IconButton } from "./icon";

export function ConversationDetails({ room, onClose }: { room: Room; onClose: () => void }) {
  const { client, showDialog } = useShell();
  const { error, run } = useAction();
  const { blocklist } = client;
  const jid = room.partner?.jid ?? "";
  const levels = new Map([...t.notifyLevels].filter(([level]) => level !== "mentions"));
  const setNotify = (level: string) => run(() => client.updatePreferences(({ notify }) => (notify[room.jid] = level)));
  const block = (
    <FormDialog
      title={t.blockPerson(room.label)}
      action={t.block}
      danger
      onSubmit={() => blocklist.change("block", jid)}
    >
      <p>{t.blockHint}</p>
    </FormDialog>
  );
  return (
    <aside class="details" aria-label={t.details}>
      <header class="header">
        <h2 class="grow">{t.details}</h2>
        <IconButton icon="close" label={t.close} onClick={onClose} />
      </header>
      <section class="stack">
        <div class="profile">
          <Avatar name={room.name} seed={jid} jid={jid} hash={room.presentPartner?.avatar} />
          <p>
            <b>{room.label}</b>
            {jid !== room.name && <small>{jid}</small>}
            <small>{room.presentPartner?.status}</small>
          </p>
        </div>
        <small>{isRemote(client.account, jid) ? t.remoteConversationHint : t.conversationHint}</small>
        <Select label={t.notifyMe} options={levels} value={room.notify} onChange={setNotify} />
        <Problem error={error} />
      </section>
      <section>
        <button class="row" onClick={() => showDialog(<LeaveRoom room={room} />)}>
          {t.closeConversation}
        </button>
        {blocklist.all.includes(jid) ? (
          <button class="row" onClick={() => run(() => blocklist.change("unblock", jid))}>
            {t.unblock}
          </button>
        ) : (
          jid && (
            <div class="problem">
              <button class="row" onClick={() => showDialog(block)}>
                {t.block}
              </button>
            </div>
          )
        )}
      </section>
    </aside>
  );
}

// The panel with a room's people, facts and actions.
import type { ComponentChild } from "preact";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Problem, Select, Shortened } from "./controls";
import { Invite } from "./dialogs/invite";
import { Members } from "./dialogs/members";
import { ChangeNickname, ChangeTopic, DestroyRoom, LeaveRoom } from "./dialogs/room-actions";
import { RoomSettings } from "./dialogs/room-settings";
import { useAction, useShell } from "./hooks";
import { IconButton } from "./icon";
import { mayHandOver, OnCallDialog } from "./on-call";
import { People } from "./people";
import { StyledText } from "./styled";

const MAX_LISTED_SITES = 5;

export function Details({ room, onClose }: { room: Room; onClose: () => void }) {
  const { client, showDialog } = useShell();
  const { error, run } = useAction();
  const { info, sites } = room;
  const action = (label: string, dialog: ComponentChild) => (
    <button class="row" onClick={() => showDialog(dialog)}>
      {label}
    </button>
  );
  const setNotify = (level: string) => run(() => client.updatePreferences(({ notify }) => (notify[room.jid] = level)));
  return (
    <aside class="details" aria-label={t.details}>
      <header class="header">
        <h2 class="grow">{t.details}</h2>
        <IconButton icon="close" label={t.close} onClick={onClose} />
      </header>
      <div class="sections">
        <section class="stack">
          {info?.description && <StyledText text={info.description} />}
          {room.topic && (
            <div>
              <h3>{t.topic}</h3>
              <StyledText text={room.topic} />
            </div>
          )}
          {info?.showsAddresses && <small>{t.showsAddresses}</small>}
          <Select label={t.notifyMe} options={t.notifyLevels} value={room.notify} onChange={setNotify} />
          {info?.hasPassword && room.occupancy.self?.affiliation === "none" && <small>{t.notifyPasswordHint}</small>}
          <Problem error={error} />
          {room.mayInvite && <button onClick={() => showDialog(<Invite room={room} />)}>{t.invitePeople}</button>}
        </section>
        {room.state === "ready" && <People room={room} />}
        {room.state === "ready" && sites.length > 0 && (
          <section>
            <h3>{t.sharedWith}</h3>
            <Shortened items={sites} limit={MAX_LISTED_SITES}>
              {({ domain, state }) => (
                <p key={domain} class="site" data-state={state}>
                  <bdi title={domain}>{client.directory.siteName(domain)}</bdi> · {t.siteStates.get(state)}
                </p>
              )}
            </Shortened>
            <small>{t.sharedHint}</small>
          </section>
        )}
        <section>
          {(room.isModerator || info?.anyoneSetsTopic) && action(t.changeTopic, <ChangeTopic room={room} />)}
          {mayHandOver(room) && action(t.onCall, <OnCallDialog room={room} />)}
          {room.isOwner && action(t.roomSettings, <RoomSettings room={room} />)}
          {room.isAdmin && action(t.members, <Members room={room} />)}
          {/* Elsewhere, people see the name of the account. */}
          {info && !info.showsAddresses && action(t.changeNickname, <ChangeNickname room={room} />)}
          {action(t.leave, <LeaveRoom room={room} />)}
          {room.isOwner && <div class="problem">{action(t.destroy, <DestroyRoom room={room} />)}</div>}
        </section>
      </div>
    </aside>
  );
}

// The quick switcher. Rooms with mentions and unread messages come first.
import { useState } from "preact/hooks";
import { navigate } from "../../browser/route";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { matches } from "../../text/format";
import { useChoices } from "../choices";
import { Filter } from "../controls";
import { useShell } from "../hooks";
import { Dialog } from "./dialog";

const MAX_ROOMS = 10;

export function Switcher() {
  const { client, showDialog } = useShell();
  const [filter, setFilter] = useState("");
  const rooms = client.sortedRooms.filter((room) => matches(room.name, filter));
  rooms.sort((a, b) => b.unread.mentions - a.unread.mentions || b.unread.count - a.unread.count);
  const open = (room: Room) => {
    showDialog();
    navigate({ room: room.jid });
  };
  const choices = useChoices(rooms.slice(0, MAX_ROOMS), (room) => room.name, open);
  return (
    <Dialog title={t.goToRoom}>
      <Filter label={t.name} onChange={setFilter} onKeyDown={choices.handleKey} {...choices.fieldAttributes} />
      {choices.list || <p class="empty">{t.noMatches}</p>}
    </Dialog>
  );
}

// The quick switcher. Rooms with mentions and unread messages come first, then people, then a search.
import { useState } from "preact/hooks";
import { navigate, type Route, searchRoute } from "../../browser/route";
import { canConverse } from "../../state/people";
import { t } from "../../text/catalogue";
import { matches } from "../../text/format";
import { MAX_CHOICES, personChoice, useChoices } from "../choices";
import { Filter, Problem } from "../controls";
import { useAction, usePeople, useShell } from "../hooks";
import { Icon } from "../icon";
import { RoomLabel } from "../room-label";
import { Dialog } from "./dialog";
import { openConversation } from "./new-conversation";

export function Switcher() {
  const { client, showDialog } = useShell();
  const [filter, setFilter] = useState("");
  const { error, run } = useAction();
  const text = filter.trim();
  const rooms = client.sortedRooms.filter((room) => matches(room.name, text));
  rooms.sort((a, b) => b.addressed - a.addressed || b.unread.count - a.unread.count);
  const people = usePeople(text).people.filter(
    ({ jid }) => canConverse(client.account, jid) && !rooms.some((room) => room.partner?.jid === jid),
  );
  const open = (route: Route) => {
    showDialog();
    navigate(route);
  };
  const start = (jid: string) => run(() => openConversation(client, jid).then(() => showDialog()));
  const items = [
    ...rooms.map((room) => ({ key: room.jid, label: <RoomLabel room={room} />, pick: () => open({ room: room.jid }) })),
    ...people.map((person) => personChoice(person, start)),
  ].slice(0, MAX_CHOICES);
  const search = (
    <>
      <Icon name="search" />
      <span class="grow">{text ? t.searchFor(text) : t.searchMessages}</span>
    </>
  );
  const choices = useChoices([...items, { key: "search", label: search, pick: () => open(searchRoute({ text })) }]);
  return (
    <Dialog title={t.goTo}>
      <Filter label={t.roomOrPerson} onChange={setFilter} onKeyDown={choices.handleKey} {...choices.fieldAttributes} />
      <Problem error={error} />
      {choices.list}
    </Dialog>
  );
}

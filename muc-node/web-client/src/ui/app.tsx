// The layout, and the choice of the view that the address names.
import { cloneElement, type ComponentChild, isValidElement } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { shortcutLetter } from "../browser/keyboard";
import { currentRoute, hasSearch, href, navigate, type Route, searchRoute } from "../browser/route";
import { type Client, sum } from "../state/client";
import { t } from "../text/catalogue";
import { formatTitle } from "../text/format";
import { Detours } from "./detours";
import { Switcher } from "./dialogs/switcher";
import { Directory } from "./directory";
import { Entrance } from "./entrance";
import { arrowStep, ShellContext, useWindowEvent } from "./hooks";
import { IconButton } from "./icon";
import { InboxView } from "./inbox-view";
import { NotificationsView } from "./notifications-view";
import { PrivateView } from "./private-view";
import { RoomView } from "./room-view";
import { SearchView } from "./search-view";
import { Sidebar } from "./sidebar";

/** A burst of stanzas causes one render. */
const RENDER_DELAY_MS = 20;
const LAST_ROOM_KEY = "last-room";

function useUpdates(client: Client) {
  const [, setRevision] = useState(0);
  useLayoutEffect(() => {
    let scheduled = false;
    client.onChange = () => {
      if (scheduled) return;
      scheduled = true;
      setTimeout(() => {
        scheduled = false;
        setRevision((revision) => revision + 1);
      }, RENDER_DELAY_MS);
    };
  }, [client]);
  useWindowEvent("hashchange", () => setRevision((revision) => revision + 1));
  useWindowEvent("focus", () => client.changed());
}

/** An address without a view leads to the last room, or else to the directory. */
function resolveRoute(client: Client) {
  if (!location.hash) {
    const room = client.rooms.get(client.store.get<string>(LAST_ROOM_KEY) ?? "") ?? client.sortedRooms[0];
    if (room || client.connected)
      history.replaceState(null, "", href(room ? { room: room.jid } : { page: "directory" }));
  }
  return currentRoute();
}

function View({ client, route }: { client: Client; route: Route }) {
  const chat = client.privateChats.find(route.room, route.person);
  const room = client.rooms.get(route.room ?? "");
  if (hasSearch(route) && !route.room) return null;
  if (route.page === "inbox") return <InboxView />;
  if (route.page === "notifications") return <NotificationsView />;
  if (chat) return <PrivateView key={chat.room + chat.person} chat={chat} room={room} />;
  if (room && room.state !== "refused")
    return <RoomView key={room.jid} room={room} linked={route.message} besideSearch={hasSearch(route)} />;
  if (route.room) return <Entrance key={route.room} jid={route.room} room={room} />;
  return location.hash ? <Directory /> : null;
}

export function App({ client }: { client: Client }) {
  useUpdates(client);
  const [dialog, showDialog] = useState<ComponentChild>(undefined);
  const shell = useMemo(() => ({ client, showDialog }), [client]);
  const route = resolveRoute(client);
  const rooms = client.sortedRooms;

  const muted = sum(rooms.map((room) => (room.notify === "none" ? room.addressed : 0)));
  const title = formatTitle(client.urgentCount + client.inboxCount - muted, client.rooms.get(route.room ?? "")?.label);
  useLayoutEffect(() => void (document.title = title), [title]);
  useLayoutEffect(() => {
    if (route.room) client.store.set(LAST_ROOM_KEY, route.room);
  }, [client, route.room]);

  useWindowEvent("keydown", (event) => {
    if (shortcutLetter(event) === "k" && !event.shiftKey) {
      event.preventDefault();
      showDialog(<Switcher />);
    } else if (shortcutLetter(event) === "f" && event.shiftKey && !dialog) {
      event.preventDefault();
      navigate(searchRoute());
      document.querySelector<HTMLElement>(".query input")?.focus();
    } else if (shortcutLetter(event) === "i" && !event.shiftKey && !dialog) {
      event.preventDefault();
      navigate({ page: "inbox" });
    } else if (event.altKey && arrowStep(event) && !dialog) {
      event.preventDefault();
      const index = rooms.findIndex((room) => room.jid === route.room) + arrowStep(event);
      navigate({ room: rooms.at(index % rooms.length)?.jid });
    }
  });

  return (
    <ShellContext.Provider value={shell}>
      <div class="app" data-connection={client.connected ? "connected" : "connecting"} data-page={route.page}>
        <div class="banners" role="status">
          {!client.connected && <p class="banner offline">{rooms.length > 0 ? t.reconnecting : t.connecting}</p>}
          {!client.connected && <Detours room={client.rooms.get(route.room ?? "")} />}
          {client.announcement && (
            <p class="banner">
              {client.announcement}
              <IconButton icon="close" label={t.close} onClick={() => client.announce("")} />
            </p>
          )}
        </div>
        <Sidebar route={route} />
        <main>
          <View client={client} route={route} />
          {hasSearch(route) && <SearchView route={route} />}
        </main>
      </div>
      {/* Preact skips an element that it has rendered before, but a dialog must follow the client's state too. */}
      {isValidElement(dialog) && cloneElement(dialog)}
    </ShellContext.Provider>
  );
}

// The list of rooms, invitations and private messages, and the user's own controls.
import { href, navigate, type Route, searchRoute } from "../browser/route";
import { forgetSession } from "../browser/session";
import type { Invitation } from "../state/invitations";
import type { PrivateChat } from "../state/private-chats";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Failure } from "../xmpp/link";
import { domain, withoutOverrides } from "../xmpp/stanza";
import { Avatar } from "./avatar";
import { CreateRoom } from "./dialogs/create-room";
import { NewConversation } from "./dialogs/new-conversation";
import { Preferences } from "./dialogs/preferences";
import { Switcher } from "./dialogs/switcher";
import { useShell } from "./hooks";
import { Icon, IconButton } from "./icon";
import { PersonName } from "./person-name";
import { Report } from "./report";
import { RoomLabel } from "./room-label";
import { MainLinks } from "./site-links";
import { UrgentCount } from "./urgent";

function RoomLink({ room, current }: { room: Room; current: boolean }) {
  const count = room.unread.count + room.addressed + room.alerts.urgentCount;
  return (
    <a
      class={room.notify === "none" ? "row muted" : count > 0 ? "row unread" : "row"}
      href={href({ room: room.jid })}
      aria-current={current && "page"}
    >
      <RoomLabel room={room} />
      {!current && room.context.drafts.has(room.jid) && (
        <span class="draft" role="img" aria-label={t.draft} title={t.draft}>
          <Icon name="edit" />
        </span>
      )}
    </a>
  );
}

function PrivateChatLink({ chat, route }: { chat: PrivateChat; route: Route }) {
  const { room, person, unread } = chat;
  const partner = useShell().client.privateChats.partnerOf(chat);
  return (
    <a
      class={unread > 0 ? "row unread" : "row"}
      href={href({ room, person })}
      aria-current={route.room === room && route.person === person && "page"}
    >
      <Avatar name={partner.name} seed={partner.jid} />
      <span class="grow">
        <PersonName person={partner} />
        <small class="grow">{t.notStored}</small>
      </span>
      {unread > 0 && (
        <span class="badge mentions" role="img" aria-label={t.unread(String(unread))}>
          {unread}
        </span>
      )}
    </a>
  );
}

function InvitationCard({ invitation }: { invitation: Invitation }) {
  const { client } = useShell();
  const { room, roomName, password } = invitation;
  const accept = () => {
    client.join({ jid: room, name: roomName, password }).catch((error: unknown) => client.report(error, room));
    navigate({ room });
  };
  return (
    <div class="invitation stack">
      <p title={invitation.inviter}>
        {invitation.inviter ? t.invitedBy(invitation.inviterName, roomName) : t.memberOf(roomName)}
      </p>
      {invitation.reason && <small>{invitation.reason}</small>}
      <div class="buttons">
        <button onClick={() => client.invitations.decline(invitation)}>{t.decline}</button>
        <button class="primary" onClick={accept}>
          {t.join}
        </button>
      </div>
    </div>
  );
}

export function Sidebar({ route }: { route: Route }) {
  const { client, showDialog } = useShell();
  const { account, inboxCount, privateChats, sortedRooms } = client;
  const avatar = sortedRooms.find((room) => room.occupancy.self)?.occupancy.self?.avatar;
  const conversations = sortedRooms.filter((room) => room.partner);
  const link = (room: Room) => (
    <RoomLink key={room.jid} room={room} current={route.room === room.jid && !route.person} />
  );
  const logOut = (event: Event) => {
    if (!navigator.onLine) {
      // Only a node can end the session.
      event.preventDefault();
      client.report(Failure.offline(), "account");
    } else if ((client.drafts.hasAny || sortedRooms.some((room) => room.hasUnsent)) && !confirm(t.logOutUnsent)) {
      event.preventDefault();
    } else {
      forgetSession();
    }
  };
  return (
    <nav class="sidebar" aria-label={t.rooms}>
      <div class="brand">
        <img src="/static/icon.svg" alt="" />
        <div class="grow">
          <b>{t.product}</b>
          <small>{client.directory.siteName(domain(account.jid))}</small>
        </div>
      </div>
      <button class="row switch" onClick={() => showDialog(<Switcher />)}>
        <Icon name="goTo" />
        <span class="grow">{t.goTo}</span>
        <kbd>{t.switcherKeys}</kbd>
      </button>
      <a
        class={inboxCount + client.urgentCount > 0 ? "row find unread" : "row find"}
        href={href({ page: "inbox" })}
        aria-current={route.page === "inbox" && "page"}
      >
        <Icon name="inbox" />
        <span class="grow">{t.inbox}</span>
        <UrgentCount count={client.urgentCount} />
        {inboxCount > 0 && (
          <span class="badge mentions" role="img" aria-label={t.unread(String(inboxCount))}>
            {inboxCount}
          </span>
        )}
      </a>
      <a class="row find" href={href(searchRoute())} aria-current={route.page === "search" && !route.room && "page"}>
        <Icon name="search" />
        {t.searchMessages}
      </a>
      <div class="lists">
        {account.ntfyEnded && (
          <div class="reminder stack" role="alert">
            <p>{t.ntfyEnded}</p>
            <a href="/account">{t.setUpAgain}</a>
          </div>
        )}
        {client.invitations.all.map((invitation) => (
          <InvitationCard key={invitation.room} invitation={invitation} />
        ))}
        <div class="heading">
          <h2>{t.rooms}</h2>
          {!account.invitedTo && (
            <>
              <a
                class="icon"
                href={href({ page: "directory" })}
                title={t.browseRooms}
                aria-current={route.page === "directory" && "page"}
              >
                <Icon name="list" />
                <span>{t.browseRooms}</span>
              </a>
              <button class="icon" title={t.createRoom} onClick={() => showDialog(<CreateRoom />)}>
                <Icon name="plus" />
                <span>{t.createRoom}</span>
              </button>
            </>
          )}
        </div>
        {sortedRooms.filter((room) => !room.partner).map(link)}
        {(account.conversations || conversations.length + privateChats.all.length > 0) && (
          <div class="heading">
            <h2>{t.privateMessages}</h2>
            {account.conversations && (
              <button class="icon" title={t.newConversation} onClick={() => showDialog(<NewConversation />)}>
                <Icon name="plus" />
                <span>{t.newConversation}</span>
              </button>
            )}
          </div>
        )}
        {conversations.map(link)}
        {privateChats.all.map((chat) => (
          <PrivateChatLink key={chat.room + chat.person} chat={chat} route={route} />
        ))}
      </div>
      {account.admin && (
        <a class="row find" href="/admin">
          <Icon name="people" />
          {t.administration}
        </a>
      )}
      <MainLinks isAlone={route.page === "rooms"} />
      <Report place="account" />
      <div id="account">
        <a class="row" href="/account">
          <Avatar name={account.nick} seed={account.jid} jid={account.jid} hash={avatar} />
          <span class="grow">
            <bdi>{withoutOverrides(account.name ?? account.nick)}</bdi>
            {client.preferences.dnd ? (
              <small class="dnd">{t.availabilities.get("dnd")}</small>
            ) : (
              <small>{t.account}</small>
            )}
          </span>
        </a>
        <IconButton icon="settings" label={t.preferences} onClick={() => showDialog(<Preferences />)} />
        <form id="logout" method="post" action="/logout" onSubmit={logOut}>
          <button class="icon" aria-label={t.logOut} title={t.logOut}>
            <Icon name="logOut" />
          </button>
        </form>
      </div>
    </nav>
  );
}

// The header of a view. On a phone it leads back to the room list.
import type { ComponentChildren } from "preact";
import { href } from "../browser/route";
import { t } from "../text/catalogue";
import { useShell } from "./hooks";
import { Icon } from "./icon";

export function Header({
  title,
  subtitle,
  children,
}: {
  title: string;
  subtitle?: ComponentChildren;
  children?: ComponentChildren;
}) {
  const { account, sortedRooms, invitations, privateChats, urgentCount } = useShell().client;
  const hasUrgent = urgentCount > 0;
  const hasNews =
    invitations.all.length > 0 ||
    account.ntfyEnded ||
    sortedRooms.some((room) => room.unread.count + room.addressed > 0) ||
    privateChats.all.some((chat) => chat.unread > 0);
  return (
    <header class="header">
      <a
        class="icon back"
        data-news={hasNews && !hasUrgent}
        href={href({ page: "rooms" })}
        aria-label={hasUrgent ? `${t.showRooms} · ${t.urgent}` : t.showRooms}
      >
        <Icon name="back" />
        {hasUrgent && (
          <span class="urgent-label">
            <Icon name="urgent" />
          </span>
        )}
      </a>
      <div class="grow">
        <h1>{title}</h1>
        {subtitle && <p>{subtitle}</p>}
      </div>
      {children}
    </header>
  );
}

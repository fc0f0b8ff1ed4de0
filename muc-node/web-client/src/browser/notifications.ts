// Shows the tab's notifications, and closes those of the tab and of push.
import type { Client } from "../state/client";
import { type Alert, notificationOptions } from "../text/alert";
import { mayHaveShortCode } from "../text/spans";
import { withoutMarkers } from "../text/styling";
import { hasAttention } from "./attention";
import { currentRoute, navigate, type Route } from "./route";
import { registration } from "./service-worker";
import { loadShortCodes } from "./short-codes";
import { chime } from "./sound";

/** The open notifications that were shown without a service worker, by tag. */
const pageNotifications = new Map<string, Notification>();

export const mayNotify = () => "Notification" in window && Notification.permission === "granted";

function isInView({ room, person }: Pick<Route, "room" | "person">) {
  const route = currentRoute();
  return hasAttention() && route.room === room && route.person === person;
}

const routeOf = ({ data }: Notification) => (data ?? {}) as Route;

const openNotifications = async () => [
  ...((await registration?.getNotifications()) ?? []),
  ...pageNotifications.values(),
];

/** Prefers the service worker, which phones require, and whose notifications a push can replace. */
export async function showNotification(title: string, options: NotificationOptions) {
  if (registration) return registration.showNotification(title, options);
  const notification = new Notification(title, options);
  pageNotifications.set(notification.tag, notification);
  notification.onclose = () => pageNotifications.delete(notification.tag);
  notification.onclick = () => {
    focus();
    if (notification.data) navigate(routeOf(notification));
    notification.close();
  };
}

/** `hasPush` is true if this browser has a Web Push subscription. */
export async function notify(alert: Alert, sound: boolean, hasPush: boolean) {
  // The user may have left a focused tab unattended.
  if (isInView(alert) && !alert.urgent) return;
  if (sound) chime();
  // iOS does not merge notifications by their tag. Only an app on its home screen has this property set.
  if (!mayNotify() || (hasPush && alert.pushed && Reflect.get(navigator, "standalone"))) return;
  // After a reconnection, the general notification for a room would repeat the pushes.
  const isGeneral = !alert.message && !alert.person;
  if (isGeneral && (await openNotifications()).some((other) => routeOf(other).room === alert.room)) return;
  const shortCodes = alert.styled && mayHaveShortCode(alert.text) ? await loadShortCodes() : undefined;
  const text = alert.styled ? withoutMarkers(alert.text, { shortCodes }) : alert.text;
  await showNotification(alert.title, notificationOptions({ ...alert, text }));
}

export async function closeSeenNotifications({ rooms }: Client) {
  if (!mayNotify()) return;
  for (const notification of await openNotifications()) {
    const route = routeOf(notification);
    if (!route.room) continue;
    const { timestamp } = notification as { timestamp?: number };
    const room = rooms.get(route.room);
    const { message, urgent } = route;
    const isSeen = message ? room?.notifier.isObsolete(message, timestamp) : isInView(route);
    // A page repeats although its message has been seen, so only the open room takes the place of its notification.
    if (urgent ? room?.notifier.isSettled(message, timestamp) || (isSeen && isInView(route)) : isSeen)
      notification.close();
  }
}

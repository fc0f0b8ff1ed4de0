// Shows the tab's notifications, and closes those of the tab and of push.
import type { Client } from "../state/client";
import { type Alert, notificationOptions } from "../text/alert";
import { currentRoute, navigate, type Route } from "./route";
import { registration } from "./service-worker";
import { chime } from "./sound";

/** The open notifications that were shown without a service worker, by tag. */
const pageNotifications = new Map<string, Notification>();

export const hasAttention = () => !document.hidden && document.hasFocus();

export const mayNotify = () => "Notification" in window && Notification.permission === "granted";

function isInView({ room, person }: Route) {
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

export async function notify(alert: Alert, sound: boolean) {
  // The user may have left a focused tab unattended.
  if (isInView(alert) && !alert.urgent) return;
  if (sound) chime();
  if (!mayNotify()) return;
  // After a reconnection, the general notification for a room would repeat the pushes.
  const isGeneral = !alert.message && !alert.person;
  if (isGeneral && (await openNotifications()).some((other) => routeOf(other).room === alert.room)) return;
  await showNotification(alert.title, notificationOptions(alert));
}

export async function closeSeenNotifications({ rooms }: Client) {
  if (!mayNotify()) return;
  for (const notification of await openNotifications()) {
    const route = routeOf(notification);
    if (!route.room) continue;
    const { timestamp } = notification as { timestamp?: number };
    const room = rooms.get(route.room);
    if (route.message ? room?.isNotificationObsolete(route.message, timestamp) : isInView(route)) notification.close();
  }
}

// Desktop notifications.
import type { Alert } from "../state/context";
import { currentRoute, href, navigate } from "./route";
import { chime } from "./sound";

export const hasAttention = () => !document.hidden && document.hasFocus();

export const notificationPermission = () => ("Notification" in window ? Notification.permission : "denied");

export function notify({ room, person, title, text, urgent }: Alert, sound: boolean) {
  const route = currentRoute();
  if (hasAttention() && route.room === room && route.person === person) return;
  if (sound) chime();
  if (notificationPermission() !== "granted") return;
  const view = href({ room, person });
  // With a tag, several tabs show one notification.
  const options = { body: text, tag: view + text, data: view, icon: "/static/icon.svg", requireInteraction: urgent };
  try {
    const notification = new Notification(title, options);
    notification.onclick = () => {
      focus();
      navigate({ room, person });
      notification.close();
    };
  } catch {
    // Browsers on phones show notifications only through a service worker.
    void navigator.serviceWorker.ready.then((worker) => worker.showNotification(title, options));
  }
}

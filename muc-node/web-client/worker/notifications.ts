// Shows a push, and opens the message of a notification.
import { type MessageSummary, notificationOptions, wordAlert } from "../src/text/alert";
import type { Texts } from "../src/text/languages/en";

declare const self: ServiceWorkerGlobalScope;
/** The texts in each language, because a service worker cannot use `import()`. The build defines this constant. */
declare const ALERT_TEXTS: Record<string, Texts["alerts"]> & { en: Texts["alerts"] };

/** Always shows a notification, because browsers penalise a site for a push without one. */
export async function showPush(payload: MessageSummary | { test?: true; expired?: true }, language: string) {
  const { registration } = self;
  const texts = ALERT_TEXTS[language] ?? ALERT_TEXTS.en;
  if (!("room" in payload)) {
    const { expired } = payload;
    return registration.showNotification("Warren", {
      body: expired ? texts.expired : texts.test,
      requireInteraction: expired,
    });
  }

  const alert = wordAlert(payload, new Map(Object.entries(texts)));
  const options = { ...notificationOptions(alert), renotify: !!payload.alert || (payload.attempt ?? 1) > 1 };
  for (const shown of await registration.getNotifications({ tag: options.tag })) {
    // Only a tab knows the route to a private message that is not stored.
    options.data = shown.data as typeof options.data;
    // Some browsers ignore `renotify`, and would replace the notification silently.
    if (options.renotify) shown.close();
  }
  await registration.showNotification(alert.title, options);
}

export async function openRoute(route: Record<string, string> | null) {
  // The most recently focused tab comes first.
  const tabs = await self.clients.matchAll({ type: "window", includeUncontrolled: true });
  const tab = tabs.find(({ url }) => new URL(url).pathname === "/chat");
  if (tab) {
    // A navigation could reload the page, which would cancel its uploads.
    if (route) tab.postMessage(route);
    await tab.focus();
  } else {
    await self.clients.openWindow(route ? `/chat#${new URLSearchParams(route)}` : "/chat");
  }
}

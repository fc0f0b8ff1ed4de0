// Starts the client.
import { render } from "preact";
import { fileService } from "./browser/files";
import { hideInputMethodKeys } from "./browser/keyboard";
import { language, loadTranslation } from "./browser/language";
import { hasPush, keepSubscribed } from "./browser/notification-status";
import { closeSeenNotifications, notify } from "./browser/notifications";
import { followTaps, registerWorker } from "./browser/service-worker";
import { identify, isLeaving, openStores, stayConnected } from "./browser/session";
import { Client } from "./state/client";
import { t } from "./text/catalogue";
import { App } from "./ui/app";
import { Connection } from "./xmpp/connection";
import { ignoreFailure } from "./xmpp/link";

const TICK_INTERVAL_MS = 2000;

async function start() {
  document.getElementById("unsupported")?.remove();
  hideInputMethodKeys();
  followTaps();
  const identity = identify();
  await loadTranslation();
  render(
    <p class="empty" role="status">
      {t.connecting}
    </p>,
    document.body,
  );
  const { account, session } = await identity;
  const { store, tabStore } = openStores(account);
  const connection = new Connection(`${location.origin.replace(/^http/, "ws")}/xmpp-websocket`);
  const client = new Client(connection, account, store, tabStore, fileService);
  client.onAlert = (alert) => void notify(alert, client.preferences.sound, hasPush).catch(console.warn);
  render(<App client={client} />, document.body);

  const tick = () => {
    client.tick();
    if (client.connected) keepSubscribed();
    closeSeenNotifications(client).catch(console.warn);
  };
  setInterval(tick, TICK_INTERVAL_MS);
  document.addEventListener("visibilitychange", tick);
  addEventListener("focus", () => void client.refreshPreferences().catch(ignoreFailure));
  addEventListener("pagehide", () => {
    client.tick();
    connection.close();
  });
  addEventListener("pageshow", (event) => {
    // The user may have logged out since the browser put this page into its back/forward cache.
    if (event.persisted) location.reload();
  });
  addEventListener("beforeunload", (event) => {
    // A draft must not keep open the page of a session that has ended.
    const losesDraft = client.drafts.hasUnsaved && !isLeaving();
    if (losesDraft || client.sortedRooms.some((room) => room.outbox.unsaved.size > 0)) event.preventDefault();
  });
  registerWorker(language).catch(console.warn);
  // After a login, the user may close the tab before the first tick.
  if (session) keepSubscribed();
  await stayConnected(client, connection, session);
}

// Older versions of Firefox and Safari have already failed, on `Intl.Segmenter` or on a lookbehind assertion.
if (CSS.supports("color", "color-mix(in srgb, red, red)")) void start();

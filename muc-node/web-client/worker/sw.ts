// The service worker, which lets the client open without a connection and receives pushes. It caches no user data.
import { renewSubscription } from "../src/browser/push";
import { openRoute, showPush } from "./notifications";

declare const self: ServiceWorkerGlobalScope;
/** The files that the page needs to start. Their names contain content hashes. The build defines this constant. */
declare const ASSETS: string[];
declare const TRANSLATIONS: Record<string, string>;

const CACHE = ASSETS.join();
const LANGUAGE = new URLSearchParams(self.location.search).get("language") ?? "en";
const PAGE = "/client/index.html";
const PAGE_TIMEOUT_MS = 3000;

async function install() {
  const cache = await caches.open(CACHE);
  await cache.addAll([PAGE, "/static/icon.svg", ...ASSETS]);
  const translation = TRANSLATIONS[LANGUAGE];
  if (translation) await cache.add(translation);
  // During a rolling upgrade, the page can come from another release. The browser retries a failed installation.
  const page = await (await cache.match(PAGE))?.text();
  if (!ASSETS.every((asset) => page?.includes(asset))) throw new Error("the page belongs to another release");
  await self.skipWaiting();
}

async function activate() {
  for (const name of await caches.keys()) {
    if (name !== CACHE) await caches.delete(name);
  }
  await self.clients.claim();
}

/** Prefers the network, so that an upgrade or the end of the session takes effect at once. */
async function loadPage(request: Request) {
  const network = fetch(request);
  const timeout = new Promise<undefined>((resolve) => setTimeout(resolve, PAGE_TIMEOUT_MS));
  const response = await Promise.race([network.catch(() => undefined), timeout]);
  if (response && response.status < 500) return response;
  return (await caches.match(PAGE, { cacheName: CACHE })) ?? network;
}

self.addEventListener("install", (event) => event.waitUntil(install()));
self.addEventListener("activate", (event) => event.waitUntil(activate()));

self.addEventListener("push", (event) => event.waitUntil(showPush(event.data?.json(), LANGUAGE)));
self.addEventListener("pushsubscriptionchange", (event) => event.waitUntil(renewSubscription(self.registration)));
self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(openRoute(event.notification.data));
});

self.addEventListener("fetch", (event) => {
  const { request } = event;
  if (request.mode === "navigate") event.respondWith(loadPage(request));
  else if (request.destination) event.respondWith(caches.match(request).then((cached) => cached ?? fetch(request)));
});

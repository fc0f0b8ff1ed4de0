// The page's side of the service worker.
import { navigate, type Route } from "./route";

/** Present once the worker is active. */
export let registration: ServiceWorkerRegistration | undefined;

/** Waits until the worker is active. Throws the reason if the browser refuses it. */
export async function registerWorker(language: string) {
  if (!("serviceWorker" in navigator)) throw new Error("Service workers are disabled.");
  const { serviceWorker } = navigator;
  // Without a connection, `register` can fail although an earlier visit has installed the worker.
  const ready = serviceWorker.ready.then((active) => (registration = active));
  const { installing } = await serviceWorker.register(`/client/sw.js?language=${language}`, { scope: "/chat" });
  return new Promise<ServiceWorkerRegistration>((resolve, reject) => {
    void ready.then(resolve);
    installing?.addEventListener("statechange", () => {
      if (installing.state === "redundant") reject(new Error("The installation failed."));
    });
  });
}

/** The worker sends the route of a notification that the user has tapped. */
export function followTaps() {
  navigator.serviceWorker?.addEventListener("message", ({ data }) => navigate(data as Route));
}

// The browser's Web Push subscription. The page and the service worker share this module.
import type { Texts } from "../text/languages/en";

/** A browser that cannot reach its push service can leave a request pending indefinitely. */
const TIMEOUT_MS = 20_000;

export interface NotificationStatus {
  state: keyof Texts["notificationStates"];
  /** The error of the browser or the node. */
  detail?: string;
}

/** A part of the response of `/session`. */
interface PushOffer {
  /** The site's public key (RFC 8292), in base64url. */
  key: string | null;
  reason: "off" | "guest" | null;
  /** Whether the node has a subscription for this login. */
  subscribed: boolean;
}

const REFUSALS = new Map<string, NotificationStatus["state"]>([
  ["invalid", "hostNotAllowed"],
  ["failed", "serviceFailed"],
  ["gone", "serviceFailed"],
  ["throttled", "throttled"],
]);

export async function postToNode(action: "subscribe" | "test", body?: PushSubscription): Promise<NotificationStatus> {
  try {
    const response = await fetch(`/push/${action}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (response.ok) return { state: "on" };
    const { reason, message } = (await response.json()) as { reason: string; message: string };
    return { state: REFUSALS.get(reason) ?? "unknown", detail: message };
  } catch {
    return { state: "unknown" };
  }
}

async function fetchSession() {
  const response = await fetch("/session", { signal: AbortSignal.timeout(TIMEOUT_MS) });
  return response.ok ? ((await response.json()) as { push?: PushOffer }) : undefined;
}

const decodeKey = (key: string) =>
  Uint8Array.from(atob(key.replaceAll("-", "+").replaceAll("_", "/")), (character) => character.charCodeAt(0));

async function obtainSubscription(manager: PushManager, key: string, isKnownToNode: boolean) {
  const applicationServerKey = decodeKey(key);
  const existing = await manager.getSubscription();
  const oldKey = existing?.options.applicationServerKey;
  if (existing && oldKey && isKnownToNode && new Uint8Array(oldKey).join() === applicationServerKey.join())
    return existing;
  // An endpoint that the node lacks has expired, or can still receive the waiting pushes of a previous account.
  await existing?.unsubscribe();
  return manager.subscribe({ userVisibleOnly: true, applicationServerKey });
}

/** Makes sure that this login has a subscription for the site's current key. Needs the user's permission. */
export async function subscribe(manager: PushManager | undefined): Promise<NotificationStatus> {
  const session = await fetchSession().catch(() => undefined);
  if (!session) return { state: "unknown" };
  const { push } = session;
  if (!push?.key) return { state: push?.reason ?? "off" };
  if (!manager) return { state: "noPush" };
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    const subscription = await Promise.race([
      obtainSubscription(manager, push.key, push.subscribed),
      new Promise<undefined>((resolve) => (timer = setTimeout(() => resolve(undefined), TIMEOUT_MS))),
    ]);
    return subscription ? postToNode("subscribe", subscription) : { state: "serviceUnreachable" };
  } catch (error) {
    const { name, message } = error as Error;
    return { state: name === "NotAllowedError" ? "noPush" : "serviceUnreachable", detail: message };
  } finally {
    clearTimeout(timer);
  }
}

/** Without the lock, tabs that start together would cancel each other's subscriptions. */
export const renewSubscription = async ({ pushManager }: ServiceWorkerRegistration) =>
  await navigator.locks.request("push", () => subscribe(pushManager));

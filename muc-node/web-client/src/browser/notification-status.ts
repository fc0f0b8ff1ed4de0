// Subscribes to push where possible, and otherwise finds the cause.
import { t } from "../text/catalogue";
import { language } from "./language";
import { mayNotify, showNotification } from "./notifications";
import { type NotificationStatus, postToNode, renewSubscription } from "./push";
import { registerWorker, registration } from "./service-worker";

/** An open tab repairs a subscription that has failed or expired. */
const RENEWAL_INTERVAL_MS = 30 * 60_000;

let renewedAt = 0;
/** Whether the last renewal has left this browser with a subscription. */
export let hasPush = false;

export async function setUpNotifications(): Promise<NotificationStatus> {
  // Here, browsers report a denied permission that no setting can grant.
  if (!isSecureContext) return { state: "insecure" };
  if (!("Notification" in window)) {
    // Only Apple's browsers have this property. On iOS, their tabs lack notifications.
    return { state: Reflect.get(navigator, "standalone") === false ? "homeScreen" : "unsupported" };
  }
  if (Notification.permission !== "granted") return { state: Notification.permission };
  renewedAt = Date.now();
  try {
    const status = await renewSubscription(registration ?? (await registerWorker(language)));
    hasPush = status.state === "on";
    return status;
  } catch (error) {
    return { state: "noWorker", detail: (error as Error).message };
  }
}

export function keepSubscribed() {
  if (mayNotify() && Date.now() - renewedAt > RENEWAL_INTERVAL_MS) void setUpNotifications();
}

/** Tests the whole path through the push service or, without push, the tab's notifications. */
export async function sendTestNotification(): Promise<NotificationStatus> {
  const status = await setUpNotifications();
  if (status.state !== "on") {
    await showNotification(t.product, { body: t.alerts.get("test") }).catch(console.warn);
    return status;
  }
  const outcome = await postToNode("test");
  return outcome.state === "on" ? { state: "testSent" } : outcome;
}

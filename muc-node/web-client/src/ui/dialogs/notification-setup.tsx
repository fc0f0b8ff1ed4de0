// The part of "Preferences" that shows whether notifications reach this device.
import { useEffect, useState } from "preact/hooks";
import { sendTestNotification, setUpNotifications } from "../../browser/notification-status";
import { mayNotify } from "../../browser/notifications";
import type { NotificationStatus } from "../../browser/push";
import { t } from "../../text/catalogue";
import { describe } from "../../text/format";
import { useShell } from "../hooks";

export function NotificationSetup() {
  const { account } = useShell().client;
  const [{ state, detail }, setStatus] = useState<NotificationStatus>({ state: "checking" });
  useEffect(() => void setUpNotifications().then(setStatus), []);
  const enable = () => void Notification.requestPermission().then(setUpNotifications).then(setStatus);
  // A disabled button would lose the keyboard focus.
  const test = () => {
    if (state === "checking") return;
    setStatus({ state: "checking" });
    void sendTestNotification().then(setStatus);
  };
  return (
    <div class="notification-setup stack" data-state={state}>
      <p role="status">
        {t.notificationStates.get(state)}
        {detail && <small>{describe({ message: detail })}</small>}
      </p>
      {(state === "default" || mayNotify()) && (
        <button type="button" onClick={state === "default" ? enable : test}>
          {state === "default" ? t.enableNotifications : t.testNotifications}
        </button>
      )}
      {state !== "on" && state !== "testSent" && state !== "checking" && <a href="/setup">{t.setUpDevice}</a>}
      {account.push?.ntfy && <a href="/account#ntfy">{t.useNtfy}</a>}
    </div>
  );
}

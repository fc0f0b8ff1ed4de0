// The last step of the page that sets up a device.
import { t } from "../text/catalogue";
import { NotificationSetup } from "./dialogs/notification-setup";
import { Header } from "./header";

export function NotificationsView() {
  return (
    <section class="view">
      <Header title={t.notifications} />
      <div class="entrance">
        <NotificationSetup />
      </div>
    </section>
  );
}

// The labels of an urgent message.
import type { AlertList } from "../state/alert-list";
import { t } from "../text/catalogue";
import { Icon } from "./icon";

export function UrgentLabel() {
  return (
    <span class="urgent-label">
      <Icon name="urgent" />
      {t.urgent}
    </span>
  );
}

export function UrgentCount({ count }: { count: number }) {
  if (count === 0) return null;
  return (
    <span class="urgent-label" role="img" aria-label={t.urgentCount(count)}>
      <Icon name="urgent" />
      {count}
    </span>
  );
}

export function EndedLabel({ list }: { list: AlertList }) {
  // A bot resolves its urgent message by closing it.
  const isClosed = list.listing.rows.some(({ state, closedBy, author }) => state === "closed" && closedBy !== author);
  return (
    <span class="resolved-label">
      <Icon name="check" />
      {t.alertStates.get(isClosed ? "closed" : "resolved")}
    </span>
  );
}

// The content of a notification. The page and the service worker share this module.
import type { Texts } from "./languages/en";

export interface Alert {
  room: string;
  /** The stanza id of the message to open. */
  message?: string;
  /** The other person, if the message is private and not stored. */
  person?: string;
  title: string;
  text: string;
  /** The notification is a page, which repeats until it is acknowledged. */
  urgent?: boolean;
  /** The markers in `text` have not been removed yet. */
  styled?: boolean;
  /** The node sends a push for the same message. */
  pushed?: boolean;
}

/** A message in the form of the node's push payload. */
export interface MessageSummary {
  room: string;
  id?: string | null;
  /** The room's name. */
  name?: string;
  author: string;
  text: string;
  private?: boolean;
  urgent?: boolean;
  named?: boolean;
  /** The page is for an alert. One message can cause several such pages. */
  alert?: boolean;
  /** Above 1 for the repeat of an urgent notification. */
  attempt?: number;
  /** Above 1 if the notification combines a backlog, or several pages. */
  count?: number;
}

export function wordAlert(summary: MessageSummary, templates: ReadonlyMap<string, string>): Alert {
  const { room, id, text, urgent, named, attempt = 1, count = 1 } = summary;
  const fields = { ...summary, others: count - 1 };
  const fill = (key: keyof Texts["alerts"]) =>
    templates.get(key)?.replace(/\{(\w+)\}/g, (_, field: keyof typeof fields) => String(fields[field] ?? "")) ?? "";
  const title = fill(summary.private ? "private" : "inRoom");
  const [first, repeat] = named ? (["urgentForYou", "reminderForYou"] as const) : (["urgent", "reminder"] as const);
  return {
    room,
    message: id || undefined,
    title: urgent ? `${fill(attempt > 1 ? repeat : first)} · ${title}` : title,
    text: count > 1 ? fill(urgent ? "pages" : "backlog") : text,
    urgent,
  };
}

/** A push has only the start of a long text. */
const TAG_TEXT_LENGTH = 100;

export const notificationOptions = ({ room, message, person, text, urgent }: Alert) => ({
  body: text,
  // With a common tag, the tabs and the service worker show one notification.
  tag: `${room} ${message ?? text.slice(0, TAG_TEXT_LENGTH)}`,
  // The route that a tap opens.
  data: { room, ...(message && { message }), ...(person && { person }), ...(urgent && { urgent: "true" }) },
  icon: "/static/icon-192.png",
  requireInteraction: !!urgent,
});

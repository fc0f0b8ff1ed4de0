// Decides which of a room's messages notify the user, and when a notification has become obsolete.
import { t } from "../text/catalogue";
import { proseOf } from "../text/prose";
import { hasPhrase } from "../text/words";
import type { Listing } from "../xmpp/alerts";
import { type Entry, isUrgentMessage, type Mention } from "../xmpp/entry";
import { ignoreFailure } from "../xmpp/link";
import { alertOf } from "./alerts";
import type { Item } from "./inbox";
import { labelOf } from "./people";
import type { Room } from "./room";
import type { Weight } from "./unread";

/** What the user knew when the connection was lost. */
interface Known {
  listing: Listing;
  count: number;
}

export class Notifier {
  /** A message has put this conversation into the list, and may precede the join. */
  alertsOnEntry = false;
  #enteredAt = 0;

  constructor(private readonly room: Room) {}

  get #notifiable() {
    const { notify, unread } = this.room;
    if (notify === "none") return 0;
    return notify === "all" ? unread.count : unread.mentions;
  }

  weigh(entry: Entry): Weight {
    if (entry.removal || this.room.isOwn(entry)) return "none";
    const own = entry.mentioned?.filter((mention) => mention.all || this.#namesUser(mention));
    if (entry.kind !== "text") return own?.some(({ repeated }) => !repeated) ? "mention" : "none";
    // Few messages have the word at all, and that test needs no parser.
    const hasWord = (word: string) => hasPhrase(entry.text, word) && hasPhrase(proseOf(entry), word);
    return own?.length || isUrgentMessage(entry) || this.room.context.preferences.words.some(hasWord)
      ? "mention"
      : "message";
  }

  #namesUser({ jid, id }: Mention) {
    return jid ? jid === this.room.context.account.jid : id === this.room.ownId;
  }

  /** Whether nothing pages the user any more, by a list that is newer than the page. */
  isSettled(id = "", shownAt = Infinity) {
    const { alerts, history, state } = this.room;
    const isCovered = shownAt < Math.max(alerts.checkedAt, this.#enteredAt) || history.has(id);
    return state === "ready" && isCovered && !alerts.isOutdated && alerts.urgentCount === 0;
  }

  /** Whether the message of a notification has been seen on any device, or removed. */
  isObsolete(id: string, shownAt = Infinity) {
    const { history, inbox, occupancy, state, unread } = this.room;
    if (state !== "ready") return false;
    if (inbox.hasSeen(id) || history.find(id)?.removal) return true;
    if (unread.hasReceivedMention(id) && !inbox.has(id) && inbox.unlisted === 0) return true;
    // This tab may never load the message of an earlier push, but the counts cover it.
    return occupancy.archived && shownAt < this.#enteredAt && unread.count + inbox.count === 0;
  }

  /** Returns the argument for `afterJoin`, which is `undefined` at the first join. */
  beforeJoin(): Known | undefined {
    const { alerts, occupancy } = this.room;
    this.#enteredAt = Date.now();
    return occupancy.self && { listing: alerts.listing, count: this.#notifiable };
  }

  /** After a lost connection, the user must hear of what a notification would have announced. */
  afterJoin(known?: Known) {
    if (this.alertsOnEntry && this.room.unread.count > 0) this.#announceNewest().catch(ignoreFailure);
    this.alertsOnEntry = false;
    if (known) void this.#announceMissed(known);
  }

  async #announceMissed({ listing, count }: Known) {
    const { alerts, context, inbox, jid: room, label: title } = this.room;
    await alerts.load();
    const row = alerts.listing.rows.find((it) => alerts.awaitsUser(it) && !listing.rows.some(({ id }) => id === it.id));
    if (row || alerts.listing.paging > listing.paging) {
      const item: Item = { id: row?.message ?? "", at: 0, urgent: true, read: false };
      if (item.id) await inbox.load([item]);
      if (item.entry) this.announce({ ...item.entry, urgent: true });
      else context.alert({ room, message: row?.message, title, text: t.urgent, urgent: true });
    } else if (this.#notifiable > count) {
      context.alert({ room, title, text: t.newMessages });
    }
  }

  async #announceNewest() {
    const { history } = this.room;
    await history.loadLatest();
    const newest = history.messages.at(-1);
    if (newest) this.announce(newest);
  }

  announce(entry: Entry) {
    const weight = this.weigh(entry);
    if (weight === "none") return;
    this.alertsOnEntry = false;
    const { room } = this;
    const { context } = room;
    const isOwn = (mention: Mention) =>
      this.#namesUser(mention) || (!!entry.urgent && room.isSamePerson(mention.jid, context.account.jid));
    const isWanted = () =>
      room.notify === "all" || (room.notify === "mentions" && (weight !== "message" || !!entry.urgent));
    const { partner } = room.bookmark;
    context.directory.withPerson(partner?.jid ?? entry.jid, partner?.name ?? entry.nick, (person) => {
      const author = partner ? room.label : labelOf(person);
      const alert = alertOf(entry, { room: room.jid, name: room.name, author, private: !!partner }, isOwn);
      context.alert({ ...alert, pushed: alert.pushed || room.notify === "all" }, isWanted);
    });
  }
}

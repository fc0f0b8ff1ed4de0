// A room's open alerts as they concern the user, and the lists of the cards in its transcript.
import { type AlertRow, parseListing } from "../xmpp/alerts";
import type { Entry } from "../xmpp/entry";
import { isAmendment } from "../xmpp/message";
import { AlertList } from "./alert-list";
import { followsRecovery, MAX_WINDOW_MESSAGES } from "./history";
import type { Room } from "./room";

export class RoomAlerts extends AlertList {
  /** The alerts of the messages that have been shown, by scope. */
  readonly #cards = new Map<string, AlertList>();

  constructor(private readonly owner: Room) {
    super(owner.context, owner.jid);
  }

  /** The number of alerts and urgent messages that await the user's acknowledgement. */
  get urgentCount() {
    const { paging, rows } = this.listing;
    return paging - rows.filter((row) => row.state === "paging" && !this.awaitsUser(row)).length;
  }

  awaitsUser({ state, urgent, author, hasOwnAcknowledgement }: AlertRow) {
    return state === "paging" && !hasOwnAcknowledgement && !(urgent && author === this.owner.nick);
  }

  card(scope: string) {
    if (this.#cards.size > 2 * MAX_WINDOW_MESSAGES) this.#cards.clear();
    const list = this.#cards.get(scope) ?? new AlertList(this.owner.context, this.room, scope);
    this.#cards.set(scope, list);
    return list;
  }

  /** The room marks what its own users send, but not what comes from other software or from a recovery. */
  receive(entry: Entry) {
    const { changesAlerts, urgent, target = "" } = entry;
    const amendsPage = isAmendment(entry) && (this.open > 0 || !!this.owner.messageOf(target)?.urgent);
    if (changesAlerts || urgent || amendsPage || followsRecovery(entry)) void this.refresh();
  }

  /** Repeats the requests that have failed. */
  retry() {
    for (const list of [this, ...this.#cards.values()]) if (list.isOutdated) void list.load();
  }

  clear() {
    this.listing = parseListing();
    this.#cards.clear();
  }
}

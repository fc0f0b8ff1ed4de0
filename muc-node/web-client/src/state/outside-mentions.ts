// The mentions of the user in rooms that are not in the user's list.
//
// A room notifies the account of each once. The client then stores the message's id in the room's read state, which all
// devices share, and reads the text from the room's archive.
import { retractItem } from "../xmpp/account";
import { lookUp } from "../xmpp/archive";
import { fetchRoomInfo } from "../xmpp/discovery";
import type { Entry } from "../xmpp/entry";
import { Failure, ignoreFailure } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { localpart } from "../xmpp/stanza";
import { parseReadState, publishReadState, type ReadState } from "../xmpp/unread";
import { AlertList } from "./alert-list";
import { alertOf } from "./alerts";
import type { Context } from "./context";
import { labelOf } from "./people";

/** Any user can create rooms, and their read states count towards the account's limit. The oldest mention makes way. */
const MAX_MENTIONS = 50;
/** A room sends no changes to a person outside it. */
const ALERTS_INTERVAL_MS = 5000;

export interface OutsideMention {
  room: string;
  id: string;
  roomName?: string;
  entry?: Entry;
  /** The alerts of the message. */
  alerts?: AlertList;
}

const isOpen = (mention: OutsideMention): mention is OutsideMention & { alerts: AlertList } => !!mention.alerts?.open;

export class OutsideMentions {
  /** Oldest first. */
  all: OutsideMention[] = [];

  constructor(private readonly context: Context) {}

  /** The mentions in open alerts. Reading does not dismiss them. */
  get open() {
    return this.all.filter(isOpen);
  }

  get plain() {
    return this.all.filter((mention) => !isOpen(mention));
  }

  tick() {
    for (const { alerts } of this.all) {
      if (alerts?.isOutdated) void alerts.load();
      else if (alerts?.open && Date.now() - alerts.checkedAt > ALERTS_INTERVAL_MS) void alerts.refresh();
    }
  }

  /** Takes the stored state of a room. Only a room that the user has never read has a state without a position. */
  adopt(room: string, { position, unseen }: ReadState) {
    const known = this.#of(room);
    const stored = position ? [] : [...unseen].map((id) => known.find((it) => it.id === id) ?? { room, id });
    this.all = [...this.all.filter((mention) => mention.room !== room), ...stored];
    for (const mention of stored) if (!mention.entry) void this.refresh(mention);
    this.context.changed();
  }

  /** Forgets a room without changing its stored state. */
  forget(room: string) {
    this.adopt(room, parseReadState());
  }

  /** Handles a room's notification. A live one also alerts the user. */
  async receive(room: string, id: string, isLive: boolean) {
    if (this.#of(room).some((known) => known.id === id)) return;
    const mention: OutsideMention = { room, id };
    const [oldest] = this.all.push(mention) > MAX_MENTIONS ? this.all : [];
    if (oldest) this.dismiss(oldest);
    this.#publish(room);
    await this.refresh(mention);
    const { entry, roomName: name = "" } = mention;
    if (!entry || !isLive) return;
    const { account, directory, preferences } = this.context;
    directory.withPerson(entry.jid, entry.nick, (person) => {
      const alert = alertOf(entry, { room, name, author: labelOf(person) }, ({ jid }) => jid === account.jid);
      this.context.alert(alert, () => preferences.notify[room] !== "none");
    });
  }

  dismiss({ room, id }: OutsideMention) {
    this.all = this.all.filter((other) => other.room !== room || other.id !== id);
    this.#publish(room);
  }

  #of(room: string) {
    return this.all.filter((mention) => mention.room === room);
  }

  #publish(room: string) {
    const { link } = this.context;
    const unseen = new Set(this.#of(room).map(({ id }) => id));
    const request =
      unseen.size > 0
        ? publishReadState(link, room, { ...parseReadState(), unseen })
        : retractItem(link, ns.DISPLAYED, room);
    request.catch(ignoreFailure);
    this.context.changed();
  }

  /** Reads the message's present state. Drops a message that has been removed, or that the user may no longer read. */
  async refresh(mention: OutsideMention) {
    const { link } = this.context;
    const { room, id } = mention;
    try {
      const [[entry], info] = await Promise.all([lookUp(link, room, [id]), fetchRoomInfo(link, room)]);
      mention.roomName = info.name || localpart(room);
      mention.entry = entry?.removal ? undefined : entry;
      if (mention.entry?.scope) {
        mention.alerts ??= new AlertList(this.context, room, mention.entry.scope);
        await mention.alerts.refresh();
      }
    } catch (error) {
      // The next connection tries again.
      if (error instanceof Failure && error.temporary) return;
      ignoreFailure(error);
      mention.entry = undefined;
    }
    if (!mention.entry) this.dismiss(mention);
    this.context.changed();
  }
}

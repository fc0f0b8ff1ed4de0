// The root of the protocol state. It keeps the room list equal to the account's bookmarks, and routes stanzas.
import type { Alert } from "../text/alert";
import { t } from "../text/catalogue";
import { localpartFor } from "../text/localpart";
import * as stored from "../xmpp/account";
import { capabilities } from "../xmpp/capabilities";
import { startConversation } from "../xmpp/conversations";
import { Failure, ignoreFailure, ignoreRefusal, type Link } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { attr, bare, childText, type Element, newId, resource, xml } from "../xmpp/stanza";
import { parseReadState } from "../xmpp/unread";
import { Blocklist } from "./blocklist";
import type { Account, Context } from "./context";
import { Directory } from "./directory";
import { Drafts } from "./drafts";
import type { FileService } from "./files";
import { Invitations } from "./invitations";
import { OutsideMentions } from "./outside-mentions";
import { labelOf } from "./people";
import { PrivateChats } from "./private-chats";
import { Room } from "./room";
import { OUTBOX_PREFIX, type Store } from "./store";

const ROOMS_KEY = "rooms";
/** Older preferences are read again before a notification, because another device may have changed them. */
const MAX_PREFERENCES_AGE_MS = 10_000;

export const sum = (counts: number[]) => counts.reduce((total, count) => total + count, 0);

export class Client implements Context {
  readonly rooms = new Map<string, Room>();
  readonly blocklist = new Blocklist(this);
  readonly outsideMentions = new OutsideMentions(this);
  readonly directory: Directory;
  readonly drafts: Drafts;
  readonly invitations: Invitations;
  readonly privateChats: PrivateChats;
  preferences: stored.Preferences = { words: [], sound: true, dnd: false, quietUrgent: false, notify: {} };
  availability = { show: "", status: "" };
  /** The client is logged in, and has loaded the account's data. */
  connected = false;
  /** The latest report for each place, until the user has seen it. */
  readonly reports = new Map<string, unknown>();
  /** The latest message from the site, until the user dismisses it. */
  announcement = "";
  /** Counts the changes that can concern every room, such as a person's name. */
  revision = 0;
  onChange?: () => void;
  onAlert?: (alert: Alert) => void;
  #unsaved = false;
  #preferencesReadAt = 0;
  #preferencesRefresh?: Promise<void>;
  /** The rooms whose bookmark the node has not confirmed. A reconnect must not drop them from the list. */
  readonly #unconfirmed = new Set<Room>();

  constructor(
    readonly link: Link,
    readonly account: Account,
    readonly store: Store,
    readonly tabStore: Store,
    readonly files: FileService,
  ) {
    this.directory = new Directory(this);
    this.drafts = new Drafts(tabStore);
    this.invitations = new Invitations(this);
    this.privateChats = new PrivateChats(this.#newContext(), tabStore);
    for (const bookmark of store.get<stored.Bookmark[]>(ROOMS_KEY) ?? []) this.#add(bookmark);
    for (const key of store.keys(OUTBOX_PREFIX)) this.#add({ jid: bare(key.slice(OUTBOX_PREFIX.length)) });
    link.listen((stanza) => this.#receive(stanza));
  }

  /** Rooms, then conversations. */
  get sortedRooms() {
    return [...this.rooms.values()].sort(
      (a, b) => Number(!!a.partner) - Number(!!b.partner) || a.name.localeCompare(b.name),
    );
  }

  /** The number of alerts and urgent messages that await the user's acknowledgement. */
  get urgentCount() {
    const outside = this.outsideMentions.open.map(({ alerts }) => alerts.listing.paging);
    return sum([...outside, ...[...this.rooms.values()].map((room) => room.alerts.urgentCount)]);
  }

  /** The number of unread messages that address the user. */
  get inboxCount() {
    const counts = [this.outsideMentions.plain.length, ...[...this.rooms.values()].map((room) => room.addressed)];
    return sum([...counts, ...this.privateChats.all.map((chat) => chat.unread)]);
  }

  changed() {
    this.revision++;
    this.#notify();
  }

  /** Reports a change without outdating any room's messages. */
  #notify() {
    this.#unsaved = true;
    this.onChange?.();
  }

  /** A context whose changes leave the revisions of all others as they are. */
  #newContext(): Context {
    const { link, files, store, tabStore, account, directory, drafts } = this;
    const client = () => this;
    let ownRevision = 0;
    return {
      link,
      files,
      store,
      tabStore,
      account,
      directory,
      drafts,
      get preferences() {
        return client().preferences;
      },
      get availability() {
        return client().availability;
      },
      get revision() {
        return client().revision + ownRevision;
      },
      changed: () => {
        ownRevision++;
        this.#notify();
      },
      report: this.report.bind(this),
      alert: this.alert.bind(this),
    };
  }

  report(problem: unknown, place: string) {
    if (problem) this.reports.set(place, problem);
    else if (!this.reports.delete(place)) return;
    this.changed();
  }

  announce(text: string) {
    this.announcement = text;
    this.changed();
  }

  /** The node applies the same rules to push. */
  alert(alert: Alert, isWanted = () => true) {
    if (!alert.urgent && !isWanted()) return;
    const decide = () => {
      const { dnd, quietUrgent } = this.preferences;
      if (alert.urgent ? !(dnd && quietUrgent) : !dnd && isWanted()) this.onAlert?.(alert);
    };
    if (Date.now() - this.#preferencesReadAt < MAX_PREFERENCES_AGE_MS) return decide();
    this.#preferencesRefresh ??= this.refreshPreferences()
      .catch(ignoreFailure)
      .finally(() => (this.#preferencesRefresh = undefined));
    void this.#preferencesRefresh.then(decide);
  }

  async onOnline() {
    const { link } = this;
    const [items, positions] = await Promise.all([
      stored.fetchItems(link, ns.BOOKMARKS),
      stored.fetchItems(link, ns.DISPLAYED),
      this.#preferencesReadAt > 0 || this.refreshPreferences(),
    ]);
    const bookmarks = items.map(stored.parseBookmark);
    for (const [jid, room] of this.rooms) {
      if (this.#unconfirmed.has(room)) this.#bookmark(room).catch(ignoreFailure);
      else if (!bookmarks.some((bookmark) => bookmark.jid === jid)) this.#applyBookmark({ jid });
    }
    for (const { room: jid } of this.invitations.all) {
      if (!bookmarks.some((bookmark) => bookmark.jid === jid)) this.invitations.applyBookmark({ jid });
    }
    for (const bookmark of bookmarks) this.#applyBookmark(bookmark);
    this.outsideMentions.all = [];
    for (const item of positions) this.#adoptReadState(item);
    // This releases the stored notifications, whose handling depends on the room list.
    link.send(xml("presence", {}, capabilities()));
    this.connected = true;
    this.changed();
    this.tick();
  }

  onOffline() {
    this.directory.expire();
    this.connected = false;
    this.rooms.forEach((room) => room.interrupt(Failure.offline()));
    this.changed();
  }

  /** Retries what is due, publishes read positions and writes the cache. */
  tick() {
    if (this.connected) for (const part of [this.outsideMentions, ...this.rooms.values()]) part.tick();
    if (!this.#unsaved) return;
    this.#unsaved = false;
    this.store.set(
      ROOMS_KEY,
      this.sortedRooms.map(({ jid, name, bookmark: { partner, nick } }) => ({ jid, name, partner, nick })),
    );
    this.rooms.forEach((room) => room.cache.save());
  }

  /** Enters a room and bookmarks it. After a refusal, the room stays in the list and shows the reason. */
  async join(bookmark: stored.Bookmark) {
    if (!this.connected) throw Failure.offline();
    const isNew = !this.rooms.has(bookmark.jid);
    const room = this.#add(bookmark);
    room.unread.isNewcomer ||= isNew;
    await room.enter();
    if (room.state !== "refused") await this.#bookmark(room);
  }

  async startConversation(jid: string) {
    const room = this.#add(await startConversation(this.link, jid));
    this.#openConversation(room).catch(ignoreFailure);
    return room;
  }

  async create(name: string, description: string, access: "public" | "private", allSites?: { listed: boolean }) {
    // Such a room has one address on all sites, and any of them may already use the plain name.
    const localpart = localpartFor(allSites ? `${[...name].slice(0, 40).join("")} ${newId().slice(-5)}` : name);
    const jid = `${localpart ?? newId()}@${this.account.roomDomain}`;
    if (this.rooms.get(jid)?.occupancy.joined) throw new Failure("room-exists");
    const room = this.#add({ jid, name });
    room.unread.isNewcomer = true;
    await room.enter({
      FORM_TYPE: [`${ns.MUC}#roomconfig`],
      "muc#roomconfig_roomname": [name],
      "muc#roomconfig_roomdesc": [description],
      "muc#roomconfig_persistentroom": ["true"],
      "muc#roomconfig_publicroom": [String(access === "public")],
      "muc#roomconfig_membersonly": [String(access === "private")],
      // People can start a conversation only with someone whose address they see.
      "muc#roomconfig_whois": ["anyone"],
      ...(allSites && {
        "{urn:warren:fmuc:0}all-sites": ["true"],
        "{urn:warren:fmuc:0}bookmark": [String(allSites.listed)],
      }),
    });
    if (room.refusal) {
      this.#remove(room);
      throw ["registration-required", "not-authorized"].includes(room.refusal.condition)
        ? new Failure("room-exists")
        : room.refusal;
    }
    await this.#bookmark(room);
    return room;
  }

  async leave(room: Room) {
    await stored.retractItem(this.link, ns.BOOKMARKS, room.jid).catch(ignoreRefusal);
    // The next message reopens a conversation, and only that message is then unread.
    if (room.partner) room.unread.publish();
    else stored.retractItem(this.link, ns.DISPLAYED, room.jid).catch(ignoreFailure);
    for (const { id } of room.outbox.items) room.outbox.remove(id);
    this.#remove(room);
    this.drafts.delete(room.jid);
  }

  /** Reads the preferences again first, because another device may have changed them. */
  async updatePreferences(update: (preferences: stored.Preferences) => void) {
    const preferences = await stored.fetchPreferences(this.link);
    update(preferences);
    await stored.storePreferences(this.link, preferences);
    this.#adoptPreferences(preferences);
  }

  /** The node does not push the changes that other devices make. */
  async refreshPreferences() {
    this.#adoptPreferences(await stored.fetchPreferences(this.link));
  }

  #adoptPreferences(preferences: stored.Preferences) {
    this.#preferencesReadAt = Date.now();
    const wordsChanged = preferences.words.join() !== this.preferences.words.join();
    this.preferences = preferences;
    const { show, status } = this.availability;
    if (preferences.dnd !== (show === "dnd")) this.#announceAvailability(preferences.dnd ? "dnd" : "", status);
    if (wordsChanged && this.connected) this.rooms.forEach((room) => room.recount());
    if (wordsChanged) this.changed();
    else this.#notify();
  }

  /** "Do not disturb" belongs to the account. The other states and the status message belong to this tab. */
  async setAvailability(show: string, status: string) {
    const dnd = show === "dnd";
    if (dnd !== this.preferences.dnd) await this.updatePreferences((preferences) => (preferences.dnd = dnd));
    this.#announceAvailability(show, status);
  }

  #announceAvailability(show: string, status: string) {
    if (show === this.availability.show && status === this.availability.status) return;
    this.availability = { show, status };
    for (const room of this.rooms.values()) {
      if (room.occupancy.joined) room.occupancy.announce(room.nick);
    }
  }

  /** A conversation that was closed continues at its stored read position. */
  async #openConversation(room: Room) {
    if (room.state !== "ready") {
      const items = await stored.fetchItems(this.link, ns.DISPLAYED, room.jid);
      const item = items.find((other) => attr(other, "id") === room.jid);
      if (item && room.unread.adopt(parseReadState(item))) room.recount();
    }
    if (room.state !== "left") await room.enter();
  }

  async #bookmark(room: Room) {
    this.invitations.remove(room.jid);
    this.#unconfirmed.add(room);
    if (!room.bookmark.name) await room.refreshInfo();
    await stored.publishBookmark(this.link, { ...room.bookmark, name: room.name });
    this.#unconfirmed.delete(room);
  }

  #add(bookmark: stored.Bookmark) {
    const room = this.rooms.get(bookmark.jid) ?? new Room(this.#newContext(), bookmark);
    room.bookmark = { ...room.bookmark, ...bookmark };
    this.rooms.set(room.jid, room);
    // The room's own count finds these mentions.
    this.outsideMentions.forget(room.jid);
    return room;
  }

  #remove(room: Room) {
    room.leave();
    this.#unconfirmed.delete(room);
    this.rooms.delete(room.jid);
    this.changed();
  }

  #applyBookmark(bookmark: stored.Bookmark) {
    const room = this.rooms.get(bookmark.jid);
    if (!room) this.invitations.applyBookmark(bookmark);
    // The user may be entering the room, and has not bookmarked it yet.
    if (bookmark.isUnanswered) return;
    if (bookmark.autojoin) this.#add(bookmark);
    // A room stays while it has something to tell the user: unsent messages, or the reason for a removal.
    else if (room && room.state !== "refused" && !room.hasUnsent) this.#remove(room);
  }

  #receive(stanza: Element) {
    if (attr(stanza, "type") === "set" && stanza.getChildByAttr("xmlns", ns.BLOCKING)) void this.blocklist.refresh();
    if (stanza.is("iq") || stanza.getChild("result", ns.MAM)) return;
    const from = attr(stanza, "from") || this.account.jid;
    const type = attr(stanza, "type");
    const room = this.rooms.get(bare(from));
    const delivery = stanza.getChild("delivery", ns.DELIVERY);
    if (from === this.account.jid) {
      this.#receiveEvent(stanza.getChild("event", ns.PUBSUB_EVENT)?.getChild("items"));
    } else if (stanza.is("presence") || type === "groupchat" || (type === "error" && !resource(from))) {
      if (room) this.#deliver(room, stanza);
    } else if (delivery && type === "headline" && !resource(from)) {
      room?.delivery.receive(delivery);
    } else if (stanza.getChild("changed", ns.MEMBERS) && type === "headline" && !resource(from)) {
      room?.members.outdate();
    } else if (!resource(from)) {
      this.#receiveFromService(from, stanza);
    } else if (room) {
      this.privateChats.receive(room, stanza);
    }
    room?.context.changed();
    this.#notify();
  }

  #deliver(room: Room, stanza: Element) {
    const { nick } = room;
    room.receive(stanza);
    if (room.state !== "ready" || room.nick === nick) return;
    room.bookmark.nick = room.nick;
    this.#bookmark(room).catch(ignoreFailure);
  }

  #receiveEvent(items: Element | undefined) {
    if (items && attr(items, "node") === ns.BOOKMARKS) {
      // A `<retract/>` parses as a bookmark without autojoin.
      for (const item of items.getChildElements()) {
        const bookmark = stored.parseBookmark(item);
        const isNew = !this.rooms.has(bookmark.jid);
        this.#applyBookmark(bookmark);
        const room = this.rooms.get(bookmark.jid);
        if (isNew && room?.partner) {
          room.notifier.alertsOnEntry = true;
          this.#openConversation(room).catch(ignoreFailure);
        }
      }
    } else if (items && attr(items, "node") === ns.DISPLAYED) {
      for (const item of items.getChildren("item")) this.#adoptReadState(item)?.recount();
      for (const item of items.getChildren("retract")) this.outsideMentions.forget(attr(item, "id"));
    }
  }

  /** Returns the room, if it is in the list and another device has changed its state. */
  #adoptReadState(item: Element) {
    const jid = attr(item, "id");
    const room = this.rooms.get(jid);
    if (!room) this.outsideMentions.adopt(jid, parseReadState(item));
    return room?.unread.adopt(parseReadState(item)) ? room : undefined;
  }

  #receiveFromService(from: string, message: Element) {
    const details = message.getChild("x", ns.MUC_USER);
    const decline = details?.getChild("decline");
    const body = childText(message, "body");
    if (details?.getChild("invite")) {
      if (!this.rooms.get(from)?.occupancy.joined) void this.invitations.receive(from, details);
    } else if (decline) {
      void this.directory
        .resolve(bare(attr(decline, "from")))
        .then((person) => this.announce(t.declinedBy(labelOf(person), childText(decline, "reason"))));
    } else if (message.getChild("mentions", ns.MENTIONS) && !this.rooms.has(from)) {
      void this.outsideMentions.receive(from, attr(message, "id"), !message.getChild("delay", ns.DELAY));
    } else if (body && (this.rooms.get(from)?.occupancy.joined ?? true)) {
      // For a room in the list, unread marks replace the notifications from the time before the join.
      this.announce(body);
    }
  }
}

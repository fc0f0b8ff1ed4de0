// One room of the user's list. It keeps the occupancy, the history, the unread counts and the outbox in step.
import { t } from "../text/catalogue";
import { proseOf } from "../text/prose";
import { foldCase, hasPhrase } from "../text/words";
import type { Bookmark } from "../xmpp/account";
import { ping, submitForm } from "../xmpp/administration";
import { type AlertRow, type Listing, parseListing } from "../xmpp/alerts";
import { readArchive } from "../xmpp/archive";
import { fetchRoomInfo, fetchSites, type RoomInfo, type Site } from "../xmpp/discovery";
import { type Entry, isUrgentMessage, type Mention, parseEntry } from "../xmpp/entry";
import type { Values } from "../xmpp/forms";
import { failedWith, Failure, ignoreFailure, ignoreRefusal } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import type { Draft } from "../xmpp/outgoing";
import type { Person } from "../xmpp/people";
import { statusCodes } from "../xmpp/presence";
import { attr, domain, type Element, localpart } from "../xmpp/stanza";
import type { InboxItem } from "../xmpp/unread";
import { AlertList } from "./alert-list";
import { alertOf } from "./alerts";
import type { Context } from "./context";
import { Delivery } from "./delivery";
import { isSamePerson, otherEqualSites } from "./equal-sites";
import { followsRecovery, History, MAX_WINDOW_ENTRIES } from "./history";
import { Inbox, type Item } from "./inbox";
import { Mentions } from "./mentions";
import { Members } from "./members";
import { Occupancy } from "./occupancy";
import { Outbox } from "./outbox";
import { isGuest, isRemote, joinTags, labelOf } from "./people";
import { CACHE_PREFIX } from "./store";
import { isAmendment } from "./transcript";
import { Typing } from "./typing";
import { type Scanned, Unread, type Weight } from "./unread";
import { Uploads } from "./uploads";

const MAX_CACHED_ENTRIES = 50;
const MAX_ALIASES = 20;
/** The join history to request from a room that has no archive. */
const JOIN_HISTORY_MESSAGES = 50;

interface Snapshot {
  entries: Entry[];
  topic: string;
  ownId?: string;
  count: number;
  inbox?: InboxItem[];
  scanned?: Scanned;
  isOnEqualSites?: boolean;
}

export class Room {
  readonly jid: string;
  readonly occupancy: Occupancy;
  readonly members: Members;
  readonly history: History;
  readonly unread: Unread;
  readonly inbox: Inbox;
  readonly alerts: AlertList;
  readonly outbox: Outbox;
  readonly uploads: Uploads;
  readonly delivery: Delivery;
  readonly typing: Typing;
  readonly mentions: Mentions;
  state: "waiting" | "entering" | "ready" | "refused" | "left" = "waiting";
  refusal?: Failure;
  info?: RoomInfo;
  /** The settings may have changed while the user was not in the room. */
  isInfoStale = true;
  sites: Site[] = [];
  /** A hub has not yet listed the sites behind it. */
  mayHaveMoreSites = false;
  /** Unknown until the room has listed its sites. */
  isOnEqualSites?: boolean;
  topic: string;
  ownId?: string;
  /** A message has put this conversation into the list, and may precede the join. */
  alertsOnEntry = false;
  /** The alerts of the messages that have been shown, by scope. */
  readonly #cards = new Map<string, AlertList>();
  #needsRecount = false;
  #saved = "";
  #enteredAt = 0;

  constructor(
    readonly context: Context,
    public bookmark: Bookmark,
  ) {
    const { jid } = bookmark;
    const cached = context.store.get<Snapshot>(CACHE_PREFIX + jid);
    this.jid = jid;
    this.topic = cached?.topic ?? "";
    this.ownId = cached?.ownId;
    this.isOnEqualSites = cached?.isOnEqualSites;
    this.occupancy = new Occupancy(context, jid, (cause) => this.interrupt(cause));
    this.members = new Members(context, jid, this.occupancy);
    this.history = new History(
      (cursor, max, filter) => readArchive(context.link, jid, cursor, max, filter),
      () => context.changed(),
      cached?.entries,
    );
    this.unread = new Unread(this);
    this.unread.count = cached?.count ?? 0;
    this.unread.scanned = cached?.scanned;
    this.inbox = new Inbox(this, cached?.inbox);
    this.alerts = new AlertList(context, jid);
    this.outbox = new Outbox(context, jid);
    this.uploads = new Uploads(context, this);
    this.delivery = new Delivery(context, jid);
    this.typing = new Typing(context, jid);
    this.mentions = new Mentions(this);
  }

  get partner() {
    const { partner } = this.bookmark;
    return partner && this.context.directory.person(partner.jid, partner.name);
  }

  authorOf({ jid, nick }: Pick<Entry, "jid" | "nick">) {
    return this.context.directory.person(jid, nick);
  }

  /** The known occupants and the authors of the loaded messages. */
  get knownPeople() {
    const all = [...this.history.messages.filter(({ kind }) => kind === "text"), ...this.occupancy.occupants.values()];
    return [...new Map(all.map((one) => [one.jid || one.nick, one])).values()].map((one) => this.authorOf(one));
  }

  /** The name, with the other person's tag in a conversation. */
  get label() {
    const { partner } = this;
    return partner?.name ? labelOf(partner) : this.name;
  }

  get presentPartner() {
    const { partner } = this;
    return partner && [...this.occupancy.occupants.values()].find(({ jid }) => jid === partner.jid);
  }

  /** The number of unread messages that address the user, apart from `listed`. */
  get addressed() {
    return Math.max(this.partner ? this.unread.count : 0, this.inbox.count) - this.listed.length;
  }

  /** The messages of the inbox for which the list of alerts stands. */
  get listed() {
    const { rows } = this.alerts.listing;
    return this.inbox.pending.filter(({ id }) => rows.some(({ message }) => message === id));
  }

  /** The number of alerts and urgent messages that await the user's acknowledgement. */
  get urgentCount() {
    const { paging, rows } = this.alerts.listing;
    return paging - rows.filter((row) => row.state === "paging" && !this.#awaitsUser(row)).length;
  }

  #awaitsUser({ state, urgent, author, hasOwnAcknowledgement }: AlertRow) {
    return state === "paging" && !hasOwnAcknowledgement && !(urgent && author === this.nick);
  }

  alertsIn(scope: string) {
    if (this.#cards.size > 2 * MAX_WINDOW_ENTRIES) this.#cards.clear();
    const list = this.#cards.get(scope) ?? new AlertList(this.context, this.jid, scope);
    this.#cards.set(scope, list);
    return list;
  }

  /** The loaded message that has a version with this id. */
  messageOf(id: string) {
    return this.history.messages.find(({ versions }) => versions.includes(id));
  }

  /** Includes a change that is still in the outbox. */
  ownReactions(id: string) {
    const reaction = this.outbox.reactionTo(id)?.draft.reaction ?? this.messageOf(id)?.reactions.get(this.ownId ?? "");
    return reaction?.emojis ?? [];
  }

  get name() {
    if (this.partner) return this.partner.name || t.formerUser;
    return this.info?.name || this.bookmark.name || localpart(this.jid);
  }

  get nick() {
    return this.occupancy.self?.nick || this.bookmark.nick || this.context.account.nick;
  }

  get notify() {
    return this.context.preferences.notify[this.jid] ?? (this.partner ? "all" : "mentions");
  }

  get #notifiable() {
    if (this.notify === "none") return 0;
    return this.notify === "all" ? this.unread.count : this.unread.mentions;
  }

  get isModerator() {
    return this.occupancy.self?.role === "moderator";
  }

  get isOwner() {
    return this.occupancy.self?.affiliation === "owner";
  }

  get isAdmin() {
    return this.isOwner || this.occupancy.self?.affiliation === "admin";
  }

  get mayInvite() {
    return this.isAdmin || !!this.info?.anyoneInvites;
  }

  get maySendUrgent() {
    if (isGuest(this.context.account.jid)) return false;
    const senders = this.info?.urgentSenders;
    if (senders === "members") return this.isModerator || this.occupancy.self?.affiliation === "member";
    return senders === "moderators" ? this.isModerator : senders !== "none";
  }

  /** Other messages stay unread, except where only the read position can clear the inbox. */
  async clearInbox() {
    const { history, inbox, unread } = this;
    const { pending } = inbox;
    if (this.partner || inbox.unlisted > 0) {
      if (!history.atEnd) await history.loadLatest();
      unread.markRead(history.entries);
    }
    for (const { id } of pending) inbox.see(id);
  }

  get hasUnsent() {
    return this.outbox.items.length + this.uploads.items.length > 0;
  }

  get isShared() {
    return this.sites.length > 0 || isRemote(this.context.account, this.partner?.jid);
  }

  /** The user's loaded messages that other sites should have. */
  get ownMessages() {
    return this.history.messages.filter(
      (other) => this.isOwn(other) && other.stored && other.kind !== "topic" && !other.removal,
    );
  }

  get lastOwnMessage() {
    return this.history.messages.findLast((other) => this.isOwn(other) && other.kind === "text" && !other.removal);
  }

  isOwn(entry: Entry) {
    return entry.author === this.ownId;
  }

  weigh(entry: Entry): Weight {
    if (entry.removal || this.isOwn(entry)) return "none";
    const own = entry.mentioned?.filter((mention) => mention.all || this.#namesUser(mention));
    if (entry.kind !== "text") return own?.some(({ repeated }) => !repeated) ? "mention" : "none";
    // Few messages have the word at all, and that test needs no parser.
    const hasWord = (word: string) => hasPhrase(entry.text, word) && hasPhrase(proseOf(entry), word);
    return own?.length || isUrgentMessage(entry) || this.context.preferences.words.some(hasWord)
      ? "mention"
      : "message";
  }

  #namesUser({ jid, id }: Mention) {
    return jid ? jid === this.context.account.jid : id === this.ownId;
  }

  /** In a room on equal sites, a page for one of a person's accounts concerns all of them. */
  isSamePerson(a = "", b = "") {
    return a === b || (!!this.isOnEqualSites && isSamePerson(this.context.account, a, b));
  }

  /** Whether nothing pages the user any more, by a list that is newer than the page. */
  isSettled(id = "", shownAt = Infinity) {
    const { alerts } = this;
    const isCovered = shownAt < Math.max(alerts.checkedAt, this.#enteredAt) || this.history.has(id);
    return this.state === "ready" && isCovered && !alerts.isOutdated && this.urgentCount === 0;
  }

  /** The user name or the site of a mentioned person whose name another person has too. */
  tagOfNamesake({ jid, name }: Mention) {
    if (!jid) return undefined;
    const { account, directory } = this.context;
    const isOnOtherSite = (other: Person) =>
      other.jid && domain(other.jid) !== domain(jid) && foldCase(other.name) === foldCase(name.slice(1));
    const people = this.isShared ? [directory.person(account.jid, this.nick), ...this.knownPeople] : [];
    const site = people.some(isOnOtherSite) && directory.siteName(domain(jid));
    return joinTags(directory.person(jid).user, site) || undefined;
  }

  /** Whether the message of a notification has been seen on any device, or removed. */
  isNotificationObsolete(id: string, shownAt = Infinity) {
    const { history, inbox, occupancy, unread } = this;
    if (this.state !== "ready") return false;
    if (inbox.hasSeen(id) || history.messages.some((message) => message.id === id && message.removal)) return true;
    if (unread.hasReceivedMention(id) && !inbox.has(id) && inbox.unlisted === 0) return true;
    // This tab may never load the message of an earlier push, but the counts cover it.
    return occupancy.archived && shownAt < this.#enteredAt && unread.count + inbox.count === 0;
  }

  /** Joins the room. With `configuration`, the room must be new. The outcome is in `state` and `refusal`. */
  async enter(configuration?: Values) {
    if (this.state === "entering" || this.state === "ready") return;
    this.state = "entering";
    this.#enteredAt = Date.now();
    this.refusal = undefined;
    // After a lost connection, the user must hear of what a notification would have announced.
    const known = this.occupancy.self ? this.#notifiable : Infinity;
    const knownAlerts = this.occupancy.self && this.alerts.listing;
    this.context.changed();
    try {
      await this.#join(configuration);
      // This count covers what arrived before the join. Without it, the cache cannot be trusted.
      if (this.occupancy.archived) {
        await this.#recount().catch((error: unknown) => {
          ignoreRefusal(error);
          this.history.clear();
        });
      }
      if (!this.occupancy.joined) return;
      this.isInfoStale = true;
      this.members.reset();
      this.state = "ready";
      // The user may first open the room during an outage.
      void this.#checkEqualSites();
      if (this.alertsOnEntry && this.unread.count > 0) this.#alertOfNewest().catch(ignoreFailure);
      this.alertsOnEntry = false;
      // A room without an archive has no count that would report its alerts.
      if (!this.occupancy.archived) void this.alerts.refresh();
      if (knownAlerts) void this.#alertOfMissed(knownAlerts, known);
      this.outbox.flush();
      this.uploads.flush();
      this.context.changed();
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      this.interrupt(error);
    }
  }

  async #join(configuration?: Values) {
    // Counting first shows the marks of all rooms early, and shows whether the room has an archive.
    const isRejoin = this.occupancy.self && this.occupancy.archived;
    const countError = isRejoin ? undefined : await this.#recount().catch((error: unknown) => error);
    if (this.state !== "entering") throw Failure.offline();
    const mayLackArchive = failedWith(countError, "service-unavailable", "forbidden");
    if (mayLackArchive && !this.occupancy.self) this.history.clear();
    await this.#joinWithFreeNick(mayLackArchive ? JOIN_HISTORY_MESSAGES : 0);
    try {
      // A join creates a missing room. An old bookmark must not bring back a private room as a public one.
      if (this.occupancy.created !== !!configuration)
        throw new Failure(configuration ? "room-exists" : "item-not-found");
      if (configuration) await submitForm(this.context.link, this.jid, ns.MUC_OWNER, configuration);
    } catch (error) {
      this.occupancy.leave(this.nick);
      throw error;
    }
  }

  /**
   * Where messages show accounts, a namesake takes an alias of the form that rooms give to remote people. So does a
   * user on equal sites, whose own account on another site may hold the name.
   */
  async #joinWithFreeNick(historyLength: number) {
    const { account } = this.context;
    const { password, partner } = this.bookmark;
    let { nick } = this;
    let prefix = `${this.bookmark.nick || account.nick} `;
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.occupancy.join(nick, password, historyLength, partner ? "all" : "on-request");
      } catch (error) {
        // A nickname cannot mix a right-to-left name with a domain (RFC 3454 section 6).
        if (attempt === 2 && failedWith(error, "jid-malformed")) prefix = "";
        else if (!failedWith(error, "conflict") || attempt > MAX_ALIASES || isGuest(account.jid)) throw error;
        if (attempt === 1) await Promise.all([this.refreshInfo(), this.#checkEqualSites()]);
        if (this.state !== "entering") throw Failure.offline();
        if (!this.info?.showsAddresses && !this.isOnEqualSites) throw error;
        nick = `${prefix}(${domain(account.jid)})${attempt > 1 ? ` ${attempt}` : ""}`;
      }
    }
  }

  /** Handles the end of the user's presence in the room. After a temporary cause, `tick` rejoins. */
  interrupt(cause: Failure) {
    if (this.state === "left" || this.state === "refused") return;
    this.occupancy.interrupt();
    this.outbox.rewind();
    this.delivery.rewind();
    this.history.withReactions.clear();
    this.history.atEnd = false;
    this.state = cause.temporary ? "waiting" : "refused";
    this.refusal = cause;
    if (!cause.temporary) {
      this.occupancy.self = undefined;
      this.topic = "";
      this.history.clear();
      this.inbox.reset();
      this.alerts.listing = parseListing();
      this.#cards.clear();
      this.unread.reset();
    }
    this.context.changed();
  }

  leave() {
    this.state = "left";
    for (const item of this.uploads.items) this.uploads.cancel(item);
    this.occupancy.leave(this.nick);
    this.context.store.delete(CACHE_PREFIX + this.jid);
  }

  /** Does the periodic work of a connected client. */
  tick() {
    if (this.state === "waiting") void this.enter();
    if (this.state !== "ready") return;
    this.outbox.flush();
    this.typing.expire();
    this.unread.publish();
    for (const list of [this.alerts, ...this.#cards.values()]) if (list.isOutdated) void list.load();
    if (this.#needsRecount) this.recount();
  }

  recountLater() {
    this.#needsRecount = true;
  }

  recount() {
    this.#needsRecount = false;
    this.#recount()
      .catch(ignoreRefusal)
      .catch(() => (this.#needsRecount = true));
  }

  async #recount() {
    // While the user is in the room, removals arrive as messages.
    const cached = this.state === "ready" ? undefined : this.history.firstId;
    const { stale, removed, hasOpenAlerts } = await this.unread.recount(cached);
    if (hasOpenAlerts || this.alerts.open > 0) void this.alerts.refresh();
    if (stale) this.history.clear();
    else this.history.remove(removed);
  }

  async refreshInfo() {
    const info = await fetchRoomInfo(this.context.link, this.jid).catch(ignoreFailure);
    if (!info) return;
    this.info = info;
    this.isInfoStale = false;
    this.occupancy.archived = info.archived;
    this.context.changed();
  }

  async refreshSites() {
    const result = await fetchSites(this.context.link, this.jid).catch(ignoreFailure);
    if (!result) return;
    this.sites = result.sites;
    this.mayHaveMoreSites = result.partial;
    this.isOnEqualSites = otherEqualSites(this.context.account).some(({ roomDomain }) =>
      result.sites.some((site) => site.domain === roomDomain),
    );
    if (result.unlisted !== this.members.unlisted) this.members.outdate();
    this.context.changed();
  }

  async #checkEqualSites() {
    const mayBeOnEqualSites = !this.partner && otherEqualSites(this.context.account).length > 0;
    if (mayBeOnEqualSites && this.isOnEqualSites === undefined) await this.refreshSites();
  }

  receive(stanza: Element) {
    const wasJoined = this.occupancy.joined;
    this.occupancy.receive(stanza);
    this.ownId = this.occupancy.self?.id ?? this.ownId;
    if (!stanza.is("message")) return;
    if (attr(stanza, "type") === "error") return this.#receiveError(stanza);
    if (statusCodes(stanza).length > 0) void this.refreshInfo();

    const entry = parseEntry(stanza, Date.now());
    if (entry.kind === "topic") this.topic = entry.text;
    if (this.isOwn(entry)) this.outbox.remove(entry.originId || entry.senderId);
    else this.typing.receive(entry.nick, stanza);
    if (!this.occupancy.archived) this.history.atStart = this.history.atEnd = true;

    if (entry.notice === "shared" || (entry.kind === "other" && !entry.stored)) return;
    if (wasJoined) this.#receiveLive(entry);
    else if (!this.occupancy.archived && entry.kind !== "topic")
      this.history.receive({ ...entry, at: entry.writtenAt ?? entry.at, writtenAt: undefined });
  }

  #receiveLive(entry: Entry) {
    if (entry.writtenAt && this.isOwn(entry) && this.occupancy.archived) {
      // The response to a repeat is the stored message. Only the archive knows its place.
      this.history.atEnd = false;
      return;
    }
    if (!this.unread.receive(entry.id, this.weigh(entry))) return;
    if (followsRecovery(entry) && this.occupancy.archived) this.history.clear();
    this.history.receive(entry);
    if (this.inbox.receive(entry)) this.#needsRecount = true;
    if (this.#mayChangeAlerts(entry)) void this.alerts.refresh();
    if (entry.kind === "notice" && this.info) void this.refreshSites();
    if (entry.kind === "retraction" && this.unread.count > 0) this.#needsRecount = true;
    this.#alert(entry);
  }

  /** The room marks what its own users send, but not what comes from other software or from a recovery. */
  #mayChangeAlerts(entry: Entry) {
    const { changesAlerts, urgent, target = "" } = entry;
    const amendsPage = isAmendment(entry) && (this.alerts.open > 0 || !!this.messageOf(target)?.urgent);
    return changesAlerts || urgent || amendsPage || followsRecovery(entry);
  }

  /** Announces what has arrived since the user knew of `known` and of `count` messages. */
  async #alertOfMissed(known: Listing, count: number) {
    const { alerts, context, jid: room, label: title } = this;
    await alerts.load();
    const row = alerts.listing.rows.find((it) => this.#awaitsUser(it) && !known.rows.some(({ id }) => id === it.id));
    if (row || alerts.listing.paging > known.paging) {
      const item: Item = { id: row?.message ?? "", at: 0, urgent: true, version: "", read: false };
      if (item.id) await this.inbox.load([item]);
      if (item.entry) this.#alert({ ...item.entry, urgent: true });
      else context.alert({ room, message: row?.message, title, text: t.urgent, urgent: true });
    } else if (this.#notifiable > count) {
      context.alert({ room, title, text: t.newMessages });
    }
  }

  async #alertOfNewest() {
    await this.history.loadLatest();
    const newest = this.history.messages.at(-1);
    if (newest) this.#alert(newest);
  }

  #alert(entry: Entry) {
    const weight = this.weigh(entry);
    if (weight === "none") return;
    this.alertsOnEntry = false;
    const isOwn = (mention: Mention) =>
      this.#namesUser(mention) || (!!entry.urgent && this.isSamePerson(mention.jid, this.context.account.jid));
    const isWanted = () =>
      this.notify === "all" || (this.notify === "mentions" && (weight !== "message" || !!entry.urgent));
    const { partner } = this.bookmark;
    this.context.directory.withPerson(partner?.jid ?? entry.jid, partner?.name ?? entry.nick, (person) => {
      const author = partner ? this.label : labelOf(person);
      const alert = alertOf(entry, { room: this.jid, name: this.name, author, private: !!partner }, isOwn);
      this.context.alert({ ...alert, pushed: alert.pushed || this.notify === "all" }, isWanted);
    });
  }

  #receiveError(stanza: Element) {
    const failure = Failure.parse(stanza.getChild("error"));
    // The sender of any other message that concerns the user awaits its refusal, and shows it.
    this.outbox.fail(attr(stanza, "id"), failure);
    // The room no longer regards the user as an occupant.
    if (failure.condition === "not-acceptable" && this.state === "ready") this.interrupt(Failure.offline());
  }

  send(draft: Draft) {
    this.outbox.add(draft);
    if (this.state === "ready") this.outbox.flush();
  }

  async rename(nick: string) {
    if (this.state !== "ready") throw Failure.offline();
    this.occupancy.announce(nick);
    // The user must learn of a dead connection.
    await ping(this.context.link, this.jid);
  }

  toggleReaction({ id }: Entry, emoji: string) {
    const own = this.ownReactions(id);
    const emojis = own.includes(emoji) ? own.filter((other) => other !== emoji) : [...own, emoji];
    this.send({ text: "", reaction: { id, emojis } });
  }

  retract(target: Entry) {
    // The deletion of a false alarm must not wait behind the backlog.
    this.send({ text: "", retracts: target.id, urgent: target.urgent && this.maySendUrgent });
  }

  /** Writes the offline cache. A room without an archive keeps no messages, so neither does the cache. */
  save() {
    const entries = this.occupancy.archived
      ? this.history.entries.filter((entry) => entry.stored).slice(-MAX_CACHED_ENTRIES)
      : [];
    const snapshot: Snapshot = {
      entries,
      topic: this.topic,
      ownId: this.ownId,
      count: this.unread.count,
      inbox: this.occupancy.archived ? this.inbox.snapshot : [],
      scanned: this.unread.scanned,
      isOnEqualSites: this.isOnEqualSites,
    };
    const json = JSON.stringify(snapshot);
    if (json !== this.#saved) this.context.store.set(CACHE_PREFIX + this.jid, snapshot);
    this.#saved = json;
  }
}

// One room of the user's list. It keeps the occupancy, the history, the unread counts and the outbox in step.
import { t } from "../text/catalogue";
import type { Bookmark } from "../xmpp/account";
import { ping } from "../xmpp/administration";
import { archiveOf } from "../xmpp/archive";
import { fetchRoomInfo, fetchSites, type RoomInfo, type Site } from "../xmpp/discovery";
import { type Entry, isEvent, parseEntry } from "../xmpp/entry";
import type { Values } from "../xmpp/forms";
import { failedWith, Failure, ignoreFailure, ignoreRefusal } from "../xmpp/link";
import type { Draft } from "../xmpp/outgoing";
import { statusCodes } from "../xmpp/presence";
import { attr, type Element, localpart } from "../xmpp/stanza";
import type { Context } from "./context";
import { Delivery } from "./delivery";
import { isSamePerson, otherEqualSites } from "./equal-sites";
import { History } from "./history";
import { Inbox } from "./inbox";
import { join } from "./joining";
import { Mentions } from "./mentions";
import { Members } from "./members";
import { Notifier } from "./notifier";
import { Occupancy } from "./occupancy";
import { Outbox } from "./outbox";
import { isGuest, isRemote, labelOf } from "./people";
import { RoomAlerts } from "./room-alerts";
import { RoomCache } from "./room-cache";
import { Typing } from "./typing";
import { Unread } from "./unread";
import { Uploads } from "./uploads";

/** The join history to request from a room that has no archive. */
const JOIN_HISTORY_MESSAGES = 50;

export class Room {
  readonly jid: string;
  readonly occupancy: Occupancy;
  readonly members: Members;
  readonly history: History;
  readonly unread: Unread;
  readonly inbox: Inbox;
  readonly alerts: RoomAlerts;
  readonly notifier = new Notifier(this);
  readonly cache: RoomCache;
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
  #needsRecount = false;
  /** False after a count has shown that no other site has the room. */
  #mayBeShared = true;
  #needsSites = false;

  constructor(
    readonly context: Context,
    public bookmark: Bookmark,
  ) {
    const { jid } = bookmark;
    this.jid = jid;
    this.cache = new RoomCache(this);
    const cached = this.cache.load();
    this.topic = cached?.topic ?? "";
    this.ownId = cached?.ownId;
    this.isOnEqualSites = cached?.isOnEqualSites;
    this.occupancy = new Occupancy(context, jid, (cause) => this.interrupt(cause));
    this.members = new Members(context, jid, this.occupancy);
    this.history = new History(
      archiveOf(context.link, jid),
      () => this.occupancy.archived,
      () => context.changed(),
      cached?.messages,
    );
    this.unread = new Unread(this);
    this.unread.count = cached?.count ?? 0;
    this.unread.scanned = cached?.scanned;
    this.inbox = new Inbox(this, cached?.inbox);
    this.alerts = new RoomAlerts(this);
    this.outbox = new Outbox(context, jid);
    this.uploads = new Uploads(context, this);
    this.delivery = new Delivery(context, jid, () => this.ownId);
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

  /** The loaded message that has a version with this id. */
  messageOf(id: string) {
    return this.history.find(id);
  }

  /** Includes an edit that is still in the outbox. */
  textOf(message: Pick<Entry, "id" | "text">) {
    return this.outbox.editOf(message)?.draft.text ?? message.text;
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
  clearInbox() {
    const { inbox, unread } = this;
    const { pending } = inbox;
    if (this.partner || inbox.unlisted > 0) unread.markAllRead();
    for (const { id } of pending) inbox.see(id);
  }

  get hasUnsent() {
    return this.outbox.items.length + this.uploads.items.length > 0;
  }

  get isShared() {
    return this.sites.length > 0 || isRemote(this.context.account, this.partner?.jid);
  }

  /** The loaded messages that the user has written, removed or reacted to. */
  get ownMessages() {
    return this.history.messages.filter((message) => this.delivery.watchedIds(message).length > 0);
  }

  get lastOwnMessage() {
    return this.history.messages.findLast(
      (other) => this.isOwn(other) && other.kind === "text" && !isEvent(other) && !other.removal,
    );
  }

  isOwn(entry: Entry) {
    return entry.author === this.ownId;
  }

  /** In a room on equal sites, a page for one of a person's accounts concerns all of them. */
  isSamePerson(a = "", b = "") {
    return a === b || (!!this.isOnEqualSites && isSamePerson(this.context.account, a, b));
  }

  /** Joins the room. With `configuration`, the room must be new. The outcome is in `state` and `refusal`. */
  async enter(configuration?: Values) {
    if (this.state === "entering" || this.state === "ready") return;
    this.state = "entering";
    this.refusal = undefined;
    const known = this.notifier.beforeJoin();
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
      this.inbox.outdate();
      this.state = "ready";
      // The user may first open the room during an outage.
      void this.checkEqualSites();
      if (this.#needsSites) this.refreshSitesIfShared();
      // A room without an archive has no count that would report its alerts.
      if (!this.occupancy.archived) void this.alerts.refresh();
      this.notifier.afterJoin(known);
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
    await join(this, mayLackArchive ? JOIN_HISTORY_MESSAGES : 0, configuration);
  }

  /** Handles the end of the user's presence in the room. After a temporary cause, `tick` rejoins. */
  interrupt(cause: Failure) {
    if (this.state === "left" || this.state === "refused") return;
    this.occupancy.interrupt();
    this.outbox.rewind();
    this.delivery.rewind();
    this.history.outdate();
    this.state = cause.temporary ? "waiting" : "refused";
    this.refusal = cause;
    if (!cause.temporary) {
      this.occupancy.self = undefined;
      this.topic = "";
      this.history.clear();
      this.inbox.reset();
      this.alerts.clear();
      this.unread.reset();
    }
    this.context.changed();
  }

  leave() {
    this.state = "left";
    for (const item of this.uploads.items) this.uploads.cancel(item);
    this.occupancy.leave(this.nick);
    this.cache.delete();
  }

  /** Does the periodic work of a connected client. */
  tick() {
    if (this.state === "waiting") void this.enter();
    if (this.state !== "ready") return;
    this.outbox.flush();
    this.typing.expire();
    this.unread.publish();
    this.alerts.retry();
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
    const { stale, removed, hasOpenAlerts, shared } = await this.unread.recount(cached);
    this.#mayBeShared = shared;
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
    this.context.directory.learnSites(result.names);
    this.mayHaveMoreSites = result.partial;
    this.isOnEqualSites = otherEqualSites(this.context.account).some(({ roomDomain }) =>
      result.sites.some((site) => site.domain === roomDomain),
    );
    if (result.unlisted !== this.members.unlisted) this.members.outdate();
    this.context.changed();
  }

  /** Waits for the join, because the count that precedes it saves most rooms the request. */
  refreshSitesIfShared() {
    this.#needsSites = this.state !== "ready";
    if (!this.#needsSites && (this.#mayBeShared || this.isShared)) void this.refreshSites();
  }

  async checkEqualSites() {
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
    if (entry.kind === "notice" || statusCodes(stanza).length > 0) this.#mayBeShared = true;
    if (entry.kind === "topic") this.topic = entry.text;
    if (this.isOwn(entry)) this.outbox.remove(entry.originId || entry.senderId);
    else this.typing.receive(entry.nick, stanza);
    if (!this.occupancy.archived) this.history.trustLiveEntries();

    // The room logs nothing when the people whom it can page change, or when another site announces a hand-over.
    if (entry.changesAlerts && !entry.stored && !entry.nick) void this.alerts.refresh();
    if (entry.notice === "shared" || (entry.kind === "other" && !entry.stored)) return;
    if (wasJoined) this.#receiveLive(entry);
    else if (!this.occupancy.archived && entry.kind !== "topic")
      this.history.receive({ ...entry, at: entry.writtenAt ?? entry.at, writtenAt: undefined });
  }

  #receiveLive(entry: Entry) {
    if (entry.writtenAt && this.isOwn(entry) && this.occupancy.archived) {
      // The response to a repeat is the stored message. Only the archive knows its place.
      return this.history.outdate();
    }
    if (!this.unread.receive(entry.id, this.notifier.weigh(entry), entry.kind)) return;
    this.history.receive(entry);
    if (this.inbox.receive(entry)) this.#needsRecount = true;
    this.alerts.receive(entry);
    if (entry.kind === "notice" && (this.info || entry.facts?.some(({ sites }) => sites.length > 0)))
      void this.refreshSites();
    if (entry.kind === "retraction" && this.unread.count > 0) this.#needsRecount = true;
    this.notifier.announce(entry);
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

  /** Sends a correction, unless the text is unchanged. */
  edit(message: Entry, text: string, urgent: boolean) {
    const { id, target, senderId, reply, files } = message;
    const isUnchanged = text.trimEnd() === this.textOf(this.messageOf(id) ?? message).trimEnd();
    if (isUnchanged && !this.outbox.editOf(message)?.held) return;
    const draft = { text, urgent, files, edits: id, replaces: target ?? senderId };
    this.send(this.mentions.attach({ ...draft, reply: reply && { id: reply.id, nick: "" } }, message));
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
}

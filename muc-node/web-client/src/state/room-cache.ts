// The part of a room that the browser keeps, so that it shows without a connection.
import type { Entry } from "../xmpp/entry";
import type { Message } from "../xmpp/message";
import type { InboxItem } from "../xmpp/unread";
import type { Room } from "./room";
import { CACHE_PREFIX } from "./store";
import type { Scanned } from "./unread";

const MAX_CACHED_MESSAGES = 50;

type Cached = Omit<Message, "reactions"> & { reactions: [string, Entry][] };

/** A quotation is left out, because the room reports later removals only for the cached messages. */
const toCached = (message: Message): Cached => ({ ...message, reactions: [...message.reactions], quoted: undefined });

interface Snapshot {
  messages?: Cached[];
  topic: string;
  ownId?: string;
  count: number;
  inbox?: InboxItem[];
  scanned?: Scanned;
  isOnEqualSites?: boolean;
}

export class RoomCache {
  readonly #key: string;
  #saved = "";

  constructor(private readonly room: Room) {
    this.#key = CACHE_PREFIX + room.jid;
  }

  load() {
    const snapshot = this.room.context.store.get<Snapshot>(this.#key);
    const messages = snapshot?.messages?.map((cached) => ({ ...cached, reactions: new Map(cached.reactions) }));
    return snapshot && { ...snapshot, messages };
  }

  /** A room without an archive keeps no messages, so neither does the cache. */
  save() {
    const { context, history, inbox, isOnEqualSites, occupancy, ownId, topic, unread } = this.room;
    const stored = occupancy.archived ? history.messages.filter((message) => message.stored) : [];
    const snapshot: Snapshot = {
      messages: stored.slice(-MAX_CACHED_MESSAGES).map(toCached),
      topic,
      ownId,
      count: unread.count,
      inbox: occupancy.archived ? inbox.snapshot : [],
      scanned: unread.scanned,
      isOnEqualSites,
    };
    const json = JSON.stringify(snapshot);
    if (json !== this.#saved) context.store.set(this.#key, snapshot);
    this.#saved = json;
  }

  delete() {
    this.room.context.store.delete(this.#key);
  }
}

// The part of a room that the browser keeps, so that it shows without a connection.
import type { Entry } from "../xmpp/entry";
import type { InboxItem } from "../xmpp/unread";
import type { Room } from "./room";
import { CACHE_PREFIX } from "./store";
import type { Scanned } from "./unread";

const MAX_CACHED_ENTRIES = 50;

interface Snapshot {
  entries: Entry[];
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
    return this.room.context.store.get<Snapshot>(this.#key);
  }

  /** A room without an archive keeps no messages, so neither does the cache. */
  save() {
    const { context, history, inbox, isOnEqualSites, occupancy, ownId, topic, unread } = this.room;
    const snapshot: Snapshot = {
      entries: occupancy.archived ? history.entries.filter((entry) => entry.stored).slice(-MAX_CACHED_ENTRIES) : [],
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

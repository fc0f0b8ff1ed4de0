// A client on a scripted network and in-memory storage.
import { setImmediate as settle } from "node:timers/promises";
import { parse } from "ltx";
import { Client } from "../src/state/client";
import type { FileService, FileStatus } from "../src/state/files";
import { type Backend, Store } from "../src/state/store";
import { Failure, type Link } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import type { Element } from "../src/xmpp/stanza";

export { settle };
export const ROOM = "lobby@rooms.example";

export function memory(maxItems = Infinity): Backend {
  const items = new Map<string, string>();
  return {
    get length() {
      return items.size;
    },
    key: (index) => [...items.keys()][index] ?? null,
    getItem: (key) => items.get(key) ?? null,
    setItem(key, value) {
      if (!items.has(key) && items.size >= maxItems) throw new Error("quota exceeded");
      items.set(key, value);
    },
    removeItem: (key) => void items.delete(key),
    clear: () => items.clear(),
  };
}

export class FakeLink implements Link {
  online = true;
  sent: Element[] = [];
  respond: (payload: Element) => string = () => "<empty/>";
  #listeners = new Set<(stanza: Element) => void>();

  send(stanza: Element) {
    this.sent.push(stanza);
  }

  async request(_type: string, _to: string | undefined, payload: Element) {
    return parse(this.respond(payload));
  }

  listen(listener: (stanza: Element) => void) {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  deliver(...stanzas: string[]) {
    for (const stanza of stanzas) this.#listeners.forEach((listener) => listener(parse(stanza)));
  }

  async acceptJoin(codes = [110, 170]) {
    await settle();
    this.deliver(presence("me", codes), `<message type='groupchat' from='${ROOM}'><subject/></message>`);
    await settle();
  }
}

export class FakeFiles implements FileService {
  puts: {
    path: string;
    signal: AbortSignal;
    progress: (bytes: number) => void;
    resolve: () => void;
    reject: (error: Failure) => void;
  }[] = [];
  requests: string[] = [];
  response: FileStatus | Failure = Failure.offline();

  async removeLocation(file: File) {
    return file;
  }

  put(path: string, _file: File, signal: AbortSignal, progress: (bytes: number) => void) {
    return new Promise<void>((resolve, reject) => this.puts.push({ path, signal, progress, resolve, reject }));
  }

  async status(method: string) {
    this.requests.push(method);
    if (this.response instanceof Failure) throw this.response;
    return this.response;
  }
}

export function presence(nick: string, codes: number[] = []) {
  const statuses = codes.map((code) => `<status code='${code}'/>`).join("");
  return `<presence from='${ROOM}/${nick}'><occupant-id xmlns='${ns.OCCUPANT_ID}' id='${nick}'/><x xmlns='${ns.MUC_USER}'>${statuses}</x></presence>`;
}

/** An empty `nick` stands for the room itself. */
export function groupchat(id: string, nick: string, content: string) {
  return `<message type='groupchat' from='${ROOM}${nick && `/${nick}`}' id='sent-${id}'>${content}
    <stanza-id xmlns='${ns.SID}' by='${ROOM}' id='${id}'/><occupant-id xmlns='${ns.OCCUPANT_ID}' id='${nick}'/></message>`;
}

export async function inRoom(backend = memory(), codes?: number[]) {
  const link = new FakeLink();
  const files = new FakeFiles();
  const account = { jid: "me@example", accountId: "me", nick: "me", roomDomain: "rooms.example" };
  const client = new Client(link, account, new Store(backend, "me"), new Store(undefined, "me"), files);
  await client.onOnline();
  await Promise.all([client.join({ jid: ROOM }), link.acceptJoin(codes)]);
  const room = client.rooms.get(ROOM);
  if (!room) throw new Error("the room is not in the list");
  room.occupancy.archived = true;
  return { link, files, client, room };
}

// Private messages between occupants, for people who can have no stored conversation: guests, for example.
// No site stores them, so they last only as long as the tab.
import { wordAlert } from "../text/alert";
import { t } from "../text/catalogue";
import { sendChecked } from "../xmpp/administration";
import { type Entry, parseEntry } from "../xmpp/entry";
import { Failure, ignoreFailure } from "../xmpp/link";
import { message, textContent } from "../xmpp/outgoing";
import { attr, type Element, newId } from "../xmpp/stanza";
import type { Context } from "./context";
import { labelOf } from "./people";
import type { Room } from "./room";
import type { Store } from "./store";

const MAX_ENTRIES = 300;
const KEY = "private";

export interface PrivateChat {
  room: string;
  /** The occupant id. A nickname would not do, because another person can take it. */
  person: string;
  nick: string;
  /** The account, if the room shows it. */
  jid?: string;
  entries: Entry[];
  /** The ids of the messages that were refused, or that a lost connection may have taken. */
  failed: string[];
  unread: number;
}

export function recipientOf(room: Room | undefined, chat: PrivateChat) {
  return room?.state === "ready"
    ? [...room.occupancy.occupants.values()].find(({ id }) => id === chat.person)
    : undefined;
}

export class PrivateChats {
  all: PrivateChat[];

  constructor(
    private readonly context: Context,
    private readonly store: Store,
  ) {
    this.all = store.get(KEY) ?? [];
  }

  find(room?: string, person?: string) {
    return this.all.find((chat) => chat.room === room && chat.person === person);
  }

  /** Without an account, a number tells apart the people who have used one nickname. */
  partnerOf(chat: PrivateChat) {
    const person = this.context.directory.person(chat.jid, chat.nick);
    const namesakes = this.all.filter(({ nick }) => nick === chat.nick);
    return chat.jid || namesakes.length < 2 ? person : { ...person, user: `#${namesakes.indexOf(chat) + 1}` };
  }

  open(room: string, person: string, nick: string) {
    const chat = this.find(room, person) ?? { room, person, nick, entries: [], failed: [], unread: 0 };
    if (!this.all.includes(chat)) this.all.push(chat);
    chat.nick = nick;
    return chat;
  }

  close(chat: PrivateChat) {
    this.all = this.all.filter((other) => other !== chat);
    this.#save();
  }

  markRead(chat: PrivateChat) {
    if (chat.unread === 0) return;
    chat.unread = 0;
    this.#save();
  }

  send(room: Room, chat: PrivateChat, text: string) {
    if (room.state !== "ready") throw Failure.offline();
    const id = newId();
    const deliver = async () => {
      const recipient = await room.members.findById(chat.person);
      if (!recipient) throw Failure.offline();
      await sendChecked(
        this.context.link,
        room.jid,
        message("chat", `${room.jid}/${recipient.nick}`, id, textContent(room.jid, { text })),
      );
    };
    deliver().catch(() => this.#fail(id));
    this.#add(chat, {
      id,
      stored: false,
      senderId: id,
      originId: id,
      author: room.ownId ?? "",
      nick: room.nick,
      at: Date.now(),
      kind: "text",
      text,
    });
  }

  receive(room: Room, stanza: Element) {
    const entry = parseEntry(stanza, Date.now());
    if (attr(stanza, "type") === "error") {
      this.#fail(entry.senderId);
    } else if (entry.kind !== "other" && entry.kind !== "topic") {
      const chat = this.open(room.jid, entry.author, entry.nick);
      if (entry.kind === "text") {
        chat.unread++;
        void this.#alert(room, chat, entry.text);
      }
      this.#add(chat, entry);
    }
  }

  async #alert(room: Room, chat: PrivateChat, text: string) {
    if (!chat.jid) await this.#identify(room, chat).catch(ignoreFailure);
    this.context.directory.withPerson(chat.jid, chat.nick, () => {
      const alert = wordAlert({ room: room.jid, author: labelOf(this.partnerOf(chat)), text, private: true }, t.alerts);
      this.context.alert({ ...alert, person: chat.person });
    });
  }

  async #identify(room: Room, chat: PrivateChat) {
    if (!room.info) await room.refreshInfo();
    if (!room.info?.showsAddresses) return;
    chat.jid = (await room.members.findById(chat.person))?.jid;
    this.#save();
  }

  #fail(id: string) {
    const chat = this.all.find(({ entries }) => entries.some((entry) => entry.id === id));
    if (chat && !chat.failed.includes(id)) chat.failed.push(id);
    this.#save();
  }

  #add(chat: PrivateChat, entry: Entry) {
    chat.entries = [...chat.entries, entry].slice(-MAX_ENTRIES);
    this.#save();
  }

  #save() {
    this.store.set(KEY, this.all);
    this.context.changed();
  }
}

// Typing notifications (XEP-0085) in one room.
import * as ns from "../xmpp/ns";
import { chatState } from "../xmpp/outgoing";
import type { Element } from "../xmpp/stanza";
import type { Context } from "./context";

const REPEAT_INTERVAL_MS = 10_000;
const LIFETIME_MS = 15_000;

export class Typing {
  readonly #seenAt = new Map<string, number>();
  #sentAt = 0;

  constructor(
    private readonly context: Context,
    private readonly room: string,
  ) {}

  get nicks() {
    return [...this.#seenAt.keys()];
  }

  receive(nick: string, message: Element) {
    if (message.getChild("composing", ns.CHAT_STATES)) this.#seenAt.set(nick, Date.now());
    else this.#seenAt.delete(nick);
  }

  start() {
    if (Date.now() - this.#sentAt < REPEAT_INTERVAL_MS) return;
    this.#sentAt = Date.now();
    this.context.link.send(chatState(this.room, "composing"));
  }

  stop() {
    if (this.#sentAt) this.context.link.send(chatState(this.room, "active"));
    this.#sentAt = 0;
  }

  expire() {
    if (Date.now() - this.#sentAt > LIFETIME_MS) this.stop();
    for (const [nick, at] of this.#seenAt) {
      if (Date.now() - at < LIFETIME_MS) continue;
      this.#seenAt.delete(nick);
      this.context.changed();
    }
  }
}

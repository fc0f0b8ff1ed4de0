// An occupant who edits, reacts, replies and deletes. It names each entry by the `id` attribute, which all sites share.
import assert from "node:assert/strict";
import { escape } from "./bot.mjs";
import { until } from "./site.mjs";
import { bot } from "./world.mjs";

let entries = 0;

export class AmendingBot {
  /** @type {Map<string, string>} The stanza ids of the entries that this site has, in the order of its log. */
  #stanzaIds = new Map();
  /** @type {string[]} The names of the filler messages among them. */
  fillers = [];
  #unsent = "";
  #newest = "";

  /**
   * @param {import("./bot.mjs").Bot} client
   * @param {string} nick
   * @param {string} room
   */
  constructor(client, nick, room) {
    this.client = client;
    this.nick = nick;
    this.room = room;
    let rest = "";
    client.socket.on("data", (/** @type {string} */ data) => {
      const stanzas = (rest + data).split("</message>");
      rest = stanzas.pop() ?? "";
      for (const stanza of stanzas) {
        const name = /<message [^>]*\bid=.((?:entry|filler)-\d+)/.exec(stanza)?.[1];
        const id = /<stanza-id [^>]*\bid=.([^'"]+)/.exec(stanza)?.[1];
        if (name && id) this.#stanzaIds.set(name, id);
        if (name?.startsWith("filler")) this.fillers.push(name);
      }
    });
  }

  /** @type {(user: string, site: import("./site.mjs").Site, room?: string) => Promise<AmendingBot>} */
  static async join(user, site, room = site.room("bridge")) {
    const client = await bot(user, site);
    const occupant = new AmendingBot(client, user, room);
    await client.join(room, user);
    return occupant;
  }

  /** @param {string} name */
  knows(name) {
    return this.#stanzaIds.has(name);
  }

  /** @param {string} name */
  idOf(name) {
    return this.#stanzaIds.get(name) ?? assert.fail(`${this.nick} has not received ${name}`);
  }

  /** @param {string} id */
  nameOf(id) {
    return [...this.#stanzaIds].find(([, other]) => other === id)?.[0];
  }

  /** @param {string} name Returns how many filler messages precede this entry. */
  depthOf(name) {
    const names = [...this.#stanzaIds.keys()];
    return names.slice(0, names.indexOf(name)).filter((other) => other.startsWith("filler")).length;
  }

  /** @param {string} name */
  linkTo(name) {
    return `${this.client.site.url}/chat#room=${this.room}&message=${this.idOf(name)}`;
  }

  /** @param {string} content */
  #queue(content, prefix = "entry") {
    this.#newest = `${prefix}-${entries++}`;
    this.#unsent += `<message type='groupchat' to='${this.room}' id='${this.#newest}'>${content}</message>`;
    return this.#newest;
  }

  /** @type {(text: string, repliesTo?: string) => string} */
  write(text, repliesTo) {
    const reply = repliesTo ? `<reply xmlns='urn:xmpp:reply:0' id='${this.idOf(repliesTo)}'/>` : "";
    return this.#queue(`<body>${escape(text)}</body>${reply}`);
  }

  /** @type {(name: string, text: string) => string} */
  edit(name, text) {
    return this.#queue(`<body>${escape(text)}</body><replace xmlns='urn:xmpp:message-correct:0' id='${name}'/>`);
  }

  /** @type {(name: string, ...emojis: string[]) => string} */
  react(name, ...emojis) {
    const reactions = emojis.map((emoji) => `<reaction>${emoji}</reaction>`).join("");
    const store = "<store xmlns='urn:xmpp:hints'/>";
    return this.#queue(`<reactions xmlns='urn:xmpp:reactions:0' id='${this.idOf(name)}'>${reactions}</reactions>${store}`);
  }

  /** @param {string} name */
  delete(name) {
    return this.#queue(`<retract xmlns='urn:xmpp:message-retract:1' id='${this.idOf(name)}'/><body>Deleted</body>`);
  }

  /** @param {number} count */
  fill(count) {
    for (let index = 0; index < count; index++) this.#queue(`<body>Reading ${index}</body>`, "filler");
  }

  /** @param {AmendingBot[]} witnesses Sends what is queued, and waits until these occupants have received it too. */
  async flush(...witnesses) {
    const newest = this.#newest;
    this.client.socket.write(this.#unsent);
    this.#unsent = "";
    for (const witness of [this, ...witnesses])
      await until(`${witness.nick} receives ${newest}`, () => !newest || witness.knows(newest));
  }
}

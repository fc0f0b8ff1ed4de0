// A user of another XMPP client, which costs far less than a browser.
import { randomUUID } from "node:crypto";
import net from "node:net";
import { PASSWORD, until } from "./site.mjs";

/** @param {string} text */
export const escape = (text) => text.replace(/[<>&'"]/g, (character) => `&#${character.charCodeAt(0)};`);

export class Bot {
  #received = "";

  /** @param {import("./site.mjs").Site} site */
  constructor(site) {
    this.site = site;
    this.socket = net.connect({ port: site.ports.c2s, host: "127.0.0.1", noDelay: true }).setEncoding("utf8");
    // Some tests kill the node.
    this.socket.on("data", (data) => (this.#received += data)).on("error", () => {});
  }

  /**
   * @param {string} stanzas
   * @param {string} expected A part of the response to wait for.
   */
  async exchange(stanzas, expected) {
    this.#received = "";
    this.socket.write(stanzas);
    await until(`the bot receives ${expected}`, () => this.#received.includes(expected));
  }

  /** @param {string} user */
  async logIn(user) {
    const header = `<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='${this.site.domain}' version='1.0'>`;
    const credentials = Buffer.from(`\0${user}\0${PASSWORD}`).toString("base64");
    await this.exchange(header, "PLAIN");
    await this.exchange(
      `<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>${credentials}</auth>`,
      "<success",
    );
    await this.exchange(header, "xmpp-bind");
    await this.exchange("<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "</jid>");
  }

  /**
   * @param {string} room
   * @param {string} nick
   */
  join(room, nick, content = "") {
    return this.exchange(
      `<presence to='${room}/${escape(nick)}'><x xmlns='http://jabber.org/protocol/muc'/>${content}</presence>`,
      "<subject",
    );
  }

  /**
   * Sends messages, and waits until the room has stored them.
   * @param {string} room
   * @param {string[]} texts
   */
  say(room, ...texts) {
    const id = randomUUID().slice(0, 8);
    const stanzas = texts.map(
      (text, index) =>
        `<message type='groupchat' to='${room}' id='${id}-${index}'><body>${escape(text)}</body></message>`,
    );
    return this.exchange(stanzas.join(""), `${id}-${texts.length - 1}`);
  }
}

// A model of a room's log, which answers archive queries as the node does.
import { parse } from "ltx";
import { History } from "../src/state/history";
import { archiveOf } from "../src/xmpp/archive";
import { parseEntry } from "../src/xmpp/entry";
import * as ns from "../src/xmpp/ns";
import { attr, childText, type Element } from "../src/xmpp/stanza";
import { FakeLink, groupchat, ROOM, settle } from "./support";

/** The id of a row is its index. */
interface Row {
  nick: string;
  content: string;
  /** The id of the message that the row amends. */
  amends?: string;
}

export interface Expected {
  id: string;
  nick: string;
  text: string;
  corrections: string[];
  reactions: Record<string, { id: string; emoji: string }>;
  retraction?: string;
  repliesTo?: Expected;
}

export class Log extends FakeLink {
  rows: Row[] = [];
  /** Oldest first. */
  messages = new Map<string, Expected>();
  /** The number of stanzas in the results of all queries. */
  served = 0;

  stanza(id: string) {
    const { nick = "", content = "" } = this.rows[Number(id)] ?? {};
    return groupchat(id, nick, content);
  }

  entry(id: string) {
    return parseEntry(parse(this.stanza(id)), Number(id));
  }

  #add(row: Row) {
    return String(this.rows.push(row) - 1);
  }

  /** Without a text, the entry has no body, and is no message. */
  write(nick: string, text: string, more = "") {
    const id = this.#add({ nick, content: (text && `<body>${text}</body>`) + more });
    const message: Expected = { id, nick, text, corrections: [], reactions: {} };
    if (text) this.messages.set(id, message);
    return message;
  }

  reply(nick: string, text: string, repliesTo: Expected, version = repliesTo.id) {
    return Object.assign(this.write(nick, text, `<reply xmlns='${ns.REPLY}' id='${version}'/>`), { repliesTo });
  }

  correct(message: Expected, text: string, version = message.id) {
    const content = `<body>${text}</body><replace xmlns='${ns.CORRECT}' id='sent-${version}'/>`;
    const id = this.#add({ nick: message.nick, content, amends: message.id });
    message.text = text;
    message.corrections.push(id);
    return id;
  }

  react(message: Expected, nick: string, emoji: string, version = message.id) {
    const content = `<reactions xmlns='${ns.REACTIONS}' id='${version}'><reaction>${emoji}</reaction></reactions>`;
    const id = this.#add({ nick, content, amends: message.id });
    message.reactions[nick] = { id, emoji };
    return id;
  }

  /** An empty `nick` stands for a moderator. Another person's retraction has no effect. */
  retract(message: Expected, nick: string, name = message.id) {
    const content = `<retract xmlns='${ns.RETRACT}' id='${name}'/><body>fallback</body>`;
    const id = this.#add({ nick, content, amends: message.id });
    if (nick && nick !== message.nick) return id;
    Object.assign(message, { text: "", reactions: {}, repliesTo: undefined, retraction: id });
    for (const version of [message.id, ...message.corrections])
      Object.assign(this.rows[Number(version)] ?? {}, {
        content: `<retracted xmlns='${ns.RETRACT}' id='sent-${id}'/>`,
      });
    return id;
  }

  #present({ id, corrections, reactions, retraction, repliesTo: quoted }: Expected): [string, string][] {
    const versions = corrections.map((version) => `<version id='${version}' client-id='sent-${version}'/>`).join("");
    const excerpt = quoted
      ? `<excerpt id='${quoted.id}' nick='${quoted.nick}' occupant-id='${quoted.nick}' removed='${!!quoted.retraction}'>${quoted.text}</excerpt>`
      : "";
    const amendments = retraction
      ? [retraction]
      : [...corrections.slice(-1), ...Object.values(reactions).map((it) => it.id)];
    return [
      [id, `<state xmlns='${ns.STATE}'>${versions}${excerpt}</state>`],
      ...amendments.map((other): [string, string] => [other, `<amends xmlns='${ns.STATE}' id='${id}'/>`]),
    ];
  }

  /** The response takes a while, so live entries can overtake it. */
  override async request(_type: string, _to: string | undefined, query: Element) {
    const fields = query.getChild("x")?.getChildren("field") ?? [];
    const field = (name: string) => fields.find((other) => attr(other, "var") === name);
    const isPresent = !!field(`{${ns.STATE}}present`);
    const ids = field("ids")
      ?.getChildren("value")
      .map((value) => value.getText());
    const set = query.getChild("set");
    const max = Number(childText(set, "max"));
    const after = Number(childText(set, "after") || -1);
    const before = Number(childText(set, "before") || Infinity);
    const all = ids
      ? [...this.messages.values()]
          .filter((it) => [it.id, ...it.corrections].some((id) => ids.includes(id)))
          .map(({ id }) => id)
      : [...(isPresent ? this.messages : this.rows).keys()].map(String);
    const range = all.filter((id) => after < Number(id) && Number(id) < before);
    const page = set?.getChild("before") ? range.slice(-max) : range.slice(0, max);
    const results = page
      .flatMap((id): [string, string][] => {
        const message = this.messages.get(id);
        return isPresent && message ? this.#present(message) : [[id, ""]];
      })
      .map(([id, more]) => {
        const content = `<forwarded>${this.stanza(id)}</forwarded>${more}`;
        return `<message from='${ROOM}'><result xmlns='${ns.MAM}' queryid='${attr(query, "queryid")}'>${content}</result></message>`;
      });
    await settle();
    this.served += results.length;
    this.deliver(...results);
    const bounds = `<first>${page[0] ?? ""}</first><last>${page.at(-1) ?? ""}</last>`;
    return parse(`<fin complete='${range.length <= max}'><set>${bounds}</set></fin>`);
  }

  history(cached?: ConstructorParameters<typeof History>[3]) {
    return new History(
      archiveOf(this, ROOM),
      () => true,
      () => {},
      cached,
    );
  }
}

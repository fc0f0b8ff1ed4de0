// Random histories of messages on two sites, compared with a model that has seen the whole log.
//
// `SEED` selects the histories and the messages to open. All histories share one room and its filler.
import assert from "node:assert/strict";
import { createHash, randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { AmendingBot } from "./amending-bot.mjs";
import { LATE_AFTER_MS } from "./site.mjs";
import { device, hq, options, ship, test } from "./world.mjs";

/** `gap` is the number of messages between two rounds of changes. Even the small one exceeds the client's window. */
const SIZE = options.thorough
  ? { histories: 200, openings: 200, gap: 2000 }
  : { histories: 24, openings: 12, gap: 400 };
const ROUNDS = 4;
const STEPS_PER_ROUND = 2;
/** The inbox lists 50 mentions of a room, and shows 30 at first. */
const MAX_MENTIONS = 30;
const EMOJIS = ["👍", "🎉", "👀"];
const DELETED = "This message was deleted.";
/** A page shows its cache before the room has answered. */
const LOAD_TIMEOUT_MS = 10_000;

const seed = process.env.SEED ?? String(options.thorough ? randomInt(1e9) : 1);
let draws = 0;
/** @param {number} bound */
const random = (bound) => createHash("sha256").update(`${seed} ${draws++}`).digest().readUInt32BE() % bound;
/** @type {<T>(items: T[]) => T} */
const pick = (items) => items[random(items.length || 1)] ?? assert.fail("there is nothing to pick");

/**
 * @typedef {object} Message
 * @property {string} word Only this message has the word.
 * @property {AmendingBot} author
 * @property {boolean} mentions It mentions the readers.
 * @property {string} name The name of the original.
 * @property {string[]} versions The names of the original and its corrections.
 * @property {string} text
 * @property {Map<AmendingBot, string[]>} reactions
 * @property {Message} [repliesTo]
 * @property {string} [deletion] The name of the retraction.
 */

/** @typedef {{user: import("./world.mjs").User, self: AmendingBot}} Reader One person's browser and other client. */

/** @type {Message[]} */
const messages = [];

/** @type {(message: Pick<Message, "word" | "mentions">, version: number) => string} */
const textOf = ({ word, mentions }, version) => `${mentions ? "@rita @sara " : ""}${word} version ${version}`;

/** @type {(author: AmendingBot, mayMention: boolean, repliesTo?: Message, version?: string) => Message} */
function write(author, mayMention, repliesTo, version) {
  const word = `case${String(messages.length).padStart(4, "0")}`;
  const mentions = mayMention && messages.filter((other) => other.mentions).length < MAX_MENTIONS;
  const text = textOf({ word, mentions }, 1);
  const name = author.write(text, version);
  const message = { word, author, mentions, name, versions: [name], text, reactions: new Map(), repliesTo };
  messages.push(message);
  return message;
}

/**
 * Makes one change to a history. People act on what their own site has, so changes can cross during an outage.
 * @param {Message[]} history A message and the replies that descend from it.
 * @param {AmendingBot[]} writers
 * @param {AmendingBot[]} readers They only react, because a reply to a reader would be in the inbox.
 */
function change(history, writers, readers) {
  const message = pick(history);
  const kind = pick(["edit", "edit", "edit", "react", "react", "react", "react", "reply", "reply", "delete"]);
  // A reaction takes a mention out of the inbox.
  const others = kind === "react" && !message.mentions ? [...writers, ...readers] : writers;
  const actor = kind === "edit" || kind === "delete" ? message.author : pick(others);
  const known = message.versions.filter((name) => actor.knows(name));
  if (known.length === 0 || (message.deletion && actor.knows(message.deletion))) return;
  // Some clients name a correction instead of the original.
  const version = random(3) === 0 ? pick(known) : message.name;
  if (kind === "edit") {
    message.text = textOf(message, message.versions.length + 1);
    message.versions.push(actor.edit(version, message.text));
  } else if (kind === "react") {
    const emojis = EMOJIS.filter(() => random(2) === 0);
    actor.react(version, ...emojis);
    message.reactions.set(actor, emojis);
  } else if (kind === "reply") {
    history.push(write(actor, false, message, version));
  } else {
    message.deletion = actor.delete(version);
  }
}

/** @type {(writers: AmendingBot[], readers: AmendingBot[]) => Promise<void>} */
async function makeHistories(writers, readers) {
  const all = [...writers, ...readers];
  /** One after the other, so that a seed also fixes the order of the log. */
  const flush = async (/** @type {boolean} */ isCut) => {
    for (const one of all) await one.flush(...all.filter((other) => !isCut || other.room === one.room));
  };
  /** @type {Message[][]} */
  const histories = [];
  const longOutage = 1 + random(ROUNDS - 1);
  for (let round = 0; round < ROUNDS; round++) {
    const isCut = round === longOutage || random(3) === 0;
    if (isCut) for (const site of [hq, ship]) site.link.cut();
    for (let step = 0; step < STEPS_PER_ROUND; step++) {
      for (const history of histories) if (random(4) > 0) change(history, writers, readers);
      // Most histories begin in the first round, and the others in the second.
      const wanted = round === 0 ? (SIZE.histories * 3) / 4 : SIZE.histories;
      while (histories.length < wanted) histories.push([write(pick(writers), random(3) === 0)]);
      await flush(isCut);
    }
    if (options.thorough && round === longOutage) await sleep(LATE_AFTER_MS);
    for (const site of [hq, ship]) site.link.restore();
    await flush(false);
    for (const writer of writers) writer.fill(SIZE.gap / writers.length);
    await flush(false);
    console.log(`round ${round}${isCut ? ", with an outage" : ""}: ${messages.length} messages`);
  }
}

/** @type {(message: Message, reader: AmendingBot) => object} */
function expected({ deletion, text, versions, reactions, repliesTo }, reader) {
  if (deletion) return { text: DELETED, edited: false, reactions: [], quote: [] };
  const counts = EMOJIS.flatMap((emoji) => {
    const count = [...reactions.values()].filter((emojis) => emojis.includes(emoji)).length;
    return count > 0 ? `${emoji} ${count} ${!!reactions.get(reader)?.includes(emoji)}` : [];
  });
  const quote = repliesTo ? [repliesTo.author.nick, repliesTo.deletion ? DELETED : repliesTo.text] : [];
  return { text, edited: versions.length > 1, reactions: counts.sort(), quote };
}

/** Runs in the page. Describes each message that is not filler. */
function shownMessages() {
  return [...document.querySelectorAll("article")].flatMap((article) => {
    const text = article.querySelector(".text, .removed")?.textContent ?? "";
    const reactions = [...article.querySelectorAll(".reactions [aria-pressed]")];
    const shown = {
      text,
      edited: article.textContent.includes("(edited)"),
      reactions: reactions.map((button) => `${button.textContent} ${button.ariaPressed}`).sort(),
      // The author's site follows the name.
      quote: [...article.querySelectorAll(".quote bdi, .quote .grow")].map(({ localName, textContent }) =>
        localName === "bdi" ? /\w+/.exec(textContent)?.[0] : textContent,
      ),
    };
    return text.startsWith("Reading") ? [] : { id: article.dataset.id, ...shown };
  });
}

/** @type {(what: string, read: () => Promise<[unknown, unknown]>) => Promise<void>} */
async function assertAfterLoad(what, read) {
  const deadline = Date.now() + LOAD_TIMEOUT_MS;
  let pair = await read();
  while (!isDeepStrictEqual(...pair) && Date.now() < deadline) pair = await sleep(50).then(read);
  try {
    assert.deepEqual(...pair);
  } catch (cause) {
    throw new Error(`SEED=${seed}: ${what} differs from the model`, { cause });
  }
}

let compared = 0;

/**
 * Compares all messages on the page with the model.
 * @type {(reader: Reader, what: string) => Promise<void>}
 */
async function compare({ user, self }, what) {
  const byId = new Map(messages.map((message) => [self.idOf(message.name), message]));
  let count = 0;
  await assertAfterLoad(what, async () => {
    const shown = await user.page.evaluate(shownMessages);
    count = shown.length;
    const wanted = shown.map(({ id = "" }) => {
      const message = byId.get(id);
      if (message) return { id, ...expected(message, self) };
      const name = self.nameOf(id) ?? "an unknown entry";
      const owner = messages.find(({ versions, deletion }) => [...versions, deletion].includes(name));
      return `no row for ${name}${owner ? ` of ${owner.word}: ${owner.versions}, deleted by ${owner.deletion}` : ""}`;
    });
    return [shown, wanted];
  });
  compared += count;
}

/** @type {(reader: Reader, url: string) => Promise<void>} The tab is blank, so this starts the client anew. */
async function load({ user }, url) {
  await user.page.goto(url);
  await user.waitFor("[data-connection=connected]");
}

/** @type {(reader: Reader, name: string) => Promise<void>} */
async function waitForLinked({ user, self }, name) {
  await user.waitForRoom(self.room);
  await user.waitFor(`article.linked[data-id="${self.idOf(name)}"]`);
}

/** @type {(reader: Reader) => Promise<string[]>} */
const previews = async ({ user }) => (await user.texts(".inbox .preview")).map(String).sort();

const mentionTexts = () => messages.flatMap(({ mentions, deletion, text }) => (mentions && !deletion ? text : [])).sort();

/** @type {Record<string, (reader: Reader) => Promise<Message>>} Each opens a random message, and returns it. */
const WAYS = {
  async inbox(reader) {
    // Earlier visits have shown most mentions. Marking the whole room as unread brings them back.
    const { user, self } = reader;
    await self.client.exchange(rewind(self.room), "result");
    await load(reader, `${self.client.site.url}/chat#page=inbox`);
    await assertAfterLoad("the inbox", async () => [await previews(reader), mentionTexts()]);
    const message = pick(messages.filter(({ mentions, deletion }) => mentions && !deletion));
    await user.press(".inbox .result", message.word);
    await waitForLinked(reader, message.name);
    return message;
  },
  async link(reader) {
    const message = pick(messages);
    await load(reader, reader.self.linkTo(pick(message.versions)));
    await waitForLinked(reader, message.name);
    return message;
  },
  async search(reader) {
    const message = pick(messages.filter(({ deletion }) => !deletion));
    await load(reader, `${reader.self.client.site.url}/chat#page=search`);
    await reader.user.search(message.word, 1);
    assert.deepEqual(await reader.user.texts(".result .text"), [message.text], `SEED=${seed}`);
    await reader.user.press(".result");
    await waitForLinked(reader, message.name);
    return message;
  },
  async scrolling(reader) {
    const { user, self } = reader;
    const message = pick(messages);
    const depth = self.depthOf(message.name);
    const isDownwards = depth > 0 && random(2) === 0;
    const start = self.fillers[depth + (isDownwards ? -1 : 1) * (250 + random(100))] ?? assert.fail();
    await load(reader, self.linkTo(start));
    await waitForLinked(reader, start);
    await user.page.waitForFunction(
      (id, top) => document.querySelector(`[data-id="${id}"]`) ?? document.querySelector(".transcript")?.scrollBy(0, top),
      { polling: 50 },
      self.idOf(message.name),
      isDownwards ? 5000 : -5000,
    );
    return message;
  },
};

/** @param {string} room */
function rewind(room) {
  const inbox = "<inbox xmlns='urn:warren:unread:0' rewound='true'/>";
  const position = `<stanza-id xmlns='urn:xmpp:sid:0' by='${room}' id=''/>${inbox}`;
  const item = `<item id='${room}'><displayed xmlns='urn:xmpp:mds:displayed:0'>${position}</displayed></item>`;
  const publish = `<publish node='urn:xmpp:mds:displayed:0'>${item}</publish>`;
  return `<iq type='set' id='rewind'><pubsub xmlns='http://jabber.org/protocol/pubsub'>${publish}</pubsub></iq>`;
}

test("random histories show as in the whole log, by scrolling, search, link and inbox", async () => {
  console.log(`SEED=${seed}`);
  const writers = await Promise.all([
    AmendingBot.join("anna", hq),
    AmendingBot.join("bert", hq),
    AmendingBot.join("cleo", ship),
    AmendingBot.join("dirk", ship),
  ]);
  const readers = await Promise.all(
    [hq, ship].map(async (site) => {
      const name = site === hq ? "rita" : "sara";
      const self = await AmendingBot.join(name, site);
      const user = await device(name, site);
      await user.join(self.room);
      await user.waitFor(".facts .site[data-state=reachable]");
      await user.page.goto("about:blank");
      return { user, self };
    }),
  );
  await makeHistories(
    writers,
    readers.map(({ self }) => self),
  );

  const ways = Object.entries(WAYS);
  for (let opening = 0; opening < SIZE.openings; opening++) {
    const [way, open] = ways[opening % ways.length] ?? assert.fail();
    const reader = pick(readers);
    const { word } = await open(reader);
    console.log(`${reader.self.nick} opened ${word} by ${way}`);
    await compare(reader, `the page around ${word}`);
    await reader.user.page.goto("about:blank");
  }
  console.log(`${SIZE.histories} histories with ${messages.length} messages: ${compared} comparisons`);
});

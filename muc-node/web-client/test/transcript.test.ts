// Compares the window of messages with a model of the room's log.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse } from "ltx";
import { type History, MAX_WINDOW_MESSAGES } from "../src/state/history";
import { buildTranscript } from "../src/state/transcript";
import { toMessage } from "../src/xmpp/message";
import * as ns from "../src/xmpp/ns";
import { type Expected, Log } from "./log";
import { groupchat, inRoom, memory, settle } from "./support";

const KINDS = ["write", "reply", "correct", "react", "retract", "retract by own id", "moderate"] as const;

async function idle(history: History) {
  while (history.loading) await settle();
}

function fill(log: Log, count: number) {
  for (let index = 0; index < count; index++) log.write("filler", "filler");
}

/** Returns the id of the new entry. Amendments name any version of a message, as other clients do. */
function act(log: Log, subjects: Expected[], kind: (typeof KINDS)[number], nick: string, choice: number) {
  const text = `text ${log.rows.length}`;
  const visible = subjects.filter(({ retraction }) => !retraction);
  const target = visible[choice % visible.length];
  const versions = target ? [target.id, ...target.corrections] : [];
  const version = versions[choice % versions.length];
  if (!target || kind === "write" || kind === "reply") {
    const message = target && kind === "reply" ? log.reply(nick, text, target, version) : log.write(nick, text);
    subjects.push(message);
    return message.id;
  }
  if (kind === "correct") return log.correct(target, text, version);
  if (kind === "react") return log.react(target, nick, choice % 3 ? "👍" : "🎉", version);
  if (kind === "retract by own id") return log.retract(target, nick, `sent-${version}`);
  return log.retract(target, kind === "moderate" ? "" : nick, version);
}

function assertPresent(history: History, log: Log) {
  const all = [...log.messages.values()];
  const start = history.atStart ? 0 : all.findIndex(({ id }) => id === history.firstId);
  assert.deepEqual(
    history.messages.map(({ id, text, edited, reactions, quoted }) => ({
      id,
      text,
      edited,
      reactions: Object.fromEntries([...reactions].map(([author, { emojis }]) => [author, emojis?.join()])),
      quote: quoted && `${quoted.nick}: ${quoted.text}`,
    })),
    all
      .slice(start, history.atEnd ? undefined : start + history.messages.length)
      .map(({ id, text, corrections, reactions, repliesTo, retraction }) => ({
        id,
        text,
        edited: corrections.length > 0 && !retraction,
        reactions: Object.fromEntries(Object.entries(reactions).map(([author, { emoji }]) => [author, emoji])),
        quote: repliesTo && `${repliesTo.nick}: ${repliesTo.text}`,
      })),
  );
}

test("any window shows the present state, despite amendments during loads, duplicates and reconnects", async () => {
  const step = fc.record({
    kind: fc.constantFrom(...KINDS),
    nick: fc.constantFrom("alice", "bob"),
    choice: fc.nat(50),
    delivery: fc.constantFrom("once", "once", "twice", "missed"),
    load: fc.constantFrom("none", "none", "newer", "older", "latest", "around", "after"),
    /** The number of the load's round trips that precede the entry. */
    delay: fc.nat(2),
  });
  const property = fc.asyncProperty(fc.array(step, { maxLength: 30, size: "max" }), async (steps) => {
    const log = new Log();
    const subjects = [log.write("alice", "first"), log.write("bob", "second")];
    fill(log, 140);
    const history = log.history();
    await history.loadLatest();
    for (const { kind, nick, choice, delivery, load, delay } of steps) {
      const id = subjects[choice % subjects.length]?.id ?? "";
      const loading = {
        none: () => undefined,
        newer: () => history.loadNewer(),
        older: () => history.loadOlder(),
        latest: () => history.loadLatest(),
        around: () => history.loadAround(id),
        after: () => history.loadAfter(id),
      }[load]();
      await Promise.resolve();
      for (let round = 0; round < delay; round++) await settle();
      const entry = log.entry(act(log, subjects, kind, nick, choice));
      if (delivery === "missed") history.outdate();
      else history.receive(entry);
      if (delivery === "twice") history.receive(entry);
      await loading;
      await idle(history);
      if (!history.isStale) assertPresent(history, log);
    }
    await history.loadNewer();
    await idle(history);
    assertPresent(history, log);
  });
  await fc.assert(property, { numRuns: Number(process.env.PROPERTY_RUNS ?? 50) });
});

test("scrolling back shows a correction from beyond the window, and keeps the window bounded", async () => {
  const log = new Log();
  const first = log.write("alice", "deck 3");
  fill(log, 500);
  log.correct(first, "deck 5");
  const history = log.history();
  while (!history.atStart) {
    await history.loadOlder();
    assert.ok(history.messages.length <= MAX_WINDOW_MESSAGES);
  }
  assert.equal(history.messages[0]?.text, "deck 5");
});

test("an amendment replaces only its message and the replies that quote its text", async () => {
  const log = new Log();
  const first = log.write("alice", "deck 3");
  log.reply("bob", "aye", first);
  log.write("carol", "unrelated");
  const history = log.history();
  await history.loadLatest();
  const changedBy = (id: string) => {
    const before = history.messages;
    history.receive(log.entry(id));
    return history.messages.filter((message) => !before.includes(message)).map(({ text }) => text);
  };
  assert.deepEqual(changedBy(log.react(first, "bob", "👍")), ["deck 3"]);
  assert.deepEqual(changedBy(log.correct(first, "deck 5")), ["deck 5", "aye"]);
});

test("a short absence costs only the missed entries, and a long one keeps the reader's place", async () => {
  const log = new Log();
  const first = log.write("alice", "deck 3");
  fill(log, 200);
  const history = log.history();
  history.following = false;
  await history.loadAround(first.id);
  history.receive(log.entry(log.write("bob", "live").id));
  for (const [missed, text] of [
    [2, "deck 4"],
    [150, "deck 5"],
  ] as const) {
    history.outdate();
    fill(log, missed);
    log.correct(first, text);
    log.served = 0;
    await history.loadNewer();
    if (missed === 2) assert.ok(log.served <= 5, `${log.served} stanzas`);
    await idle(history);
    assert.equal(history.messages[0]?.text, text);
  }
});

test("a cached window is read again, because the room may have changed or recovered messages since", async () => {
  const log = new Log();
  const first = log.write("alice", "deck 3");
  for (const nick of ["bob", "carol"]) log.write(nick, "aye");
  const cached = ["0", "2"].map((id) => toMessage(log.entry(id)));
  log.correct(first, "deck 5");
  for (const load of ["loadNewer", "loadOlder", "loadAround", "loadAfter"] as const) {
    const history = log.history(cached);
    await history[load]("0");
    assert.deepEqual(
      history.messages.map(({ text }) => text),
      ["deck 5", "aye", "aye"],
      load,
    );
  }
});

test("a late reaction does not replace the newer one that has overtaken it", async () => {
  const log = new Log();
  const message = log.write("alice", "Fire");
  const older = log.react(message, "bob", "👀");
  log.react(message, "bob", "✅");
  const history = log.history();
  await history.loadLatest();
  history.receive({ ...log.entry(older), writtenAt: 1 });
  await idle(history);
  assertPresent(history, log);
});

test("a correction leaves an old message alone if its author has reused the id beyond the window", async () => {
  const log = new Log();
  const old = log.write("alice", "old");
  fill(log, 120);
  const recent = log.write("alice", "recent");
  const history = log.history();
  await history.loadAround(old.id);
  history.receive(log.entry(log.correct(recent, "corrected", old.id)));
  await idle(history);
  assertPresent(history, log);
});

test("a correction by another person appears under that person's name", async () => {
  const log = new Log();
  const history = log.history();
  log.write("alice", "genuine");
  await history.loadLatest();
  history.receive(log.entry(log.write("bob", "forged", `<replace xmlns='${ns.CORRECT}' id='sent-0'/>`).id));
  await idle(history);
  for (const messages of [history.messages, buildTranscript([log.entry("0"), log.entry("1")])])
    assert.deepEqual(
      messages.map(({ nick, text }) => `${nick}: ${text}`),
      ["alice: genuine", "bob: forged"],
    );
});

test("a link to an entry without a body opens the next message", async () => {
  const log = new Log();
  for (let id = 0; id < 502; id++) log.write("hook", id % 251 === 0 ? "Down" : "");
  const history = log.history();
  const request = log.request.bind(log);
  let emptyPages = 2;
  // The room limits its work for each query.
  log.request = async (...query) =>
    query[2].toString().includes("<after>1") && emptyPages-- > 0
      ? parse(`<fin><set><first>150</first><last>150</last></set></fin>`)
      : request(...query);
  assert.equal(await history.loadAround("100"), "251");
});

test("the cache holds the present text and the reactions, and nothing of a removed message", async () => {
  const backend = memory();
  const { link, room } = await inRoom(backend);
  room.history.atEnd = true;
  link.deliver(
    groupchat("1", "bob", "<body>deck 3</body>"),
    groupchat("2", "bob", "<body>secret</body>"),
    groupchat("3", "eve", `<body>oops</body><reply xmlns='${ns.REPLY}' id='2'/>`),
    groupchat("4", "bob", `<body>deck 5</body><replace xmlns='${ns.CORRECT}' id='sent-1'/>`),
    groupchat("5", "me", `<reactions xmlns='${ns.REACTIONS}' id='1'><reaction>👍</reaction></reactions>`),
  );
  room.history.remove(["2"]);
  room.cache.save();
  assert.doesNotMatch(JSON.stringify(room.cache.load()), /deck 3|secret/);
  const { room: reloaded } = await inRoom(backend);
  assert.deepEqual([reloaded.messageOf("1")?.text, reloaded.ownReactions("1")], ["deck 5", ["👍"]]);
  assert.ok(reloaded.messageOf("3")?.quoted?.removal && reloaded.history.isStale);
});

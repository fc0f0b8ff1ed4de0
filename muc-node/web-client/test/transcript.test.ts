// Compares the transcript with a model of the room log.
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { parse } from "ltx";
import { History, MAX_WINDOW_ENTRIES } from "../src/state/history";
import type { Cursor } from "../src/xmpp/archive";
import { parseEntry } from "../src/xmpp/entry";
import * as ns from "../src/xmpp/ns";
import { groupchat, settle } from "./support";

const KINDS = ["write", "write late", "correct", "react", "retract", "moderate"] as const;

/** The room's side: its log, and the transcript that the log stands for. */
class Log {
  rows: { nick: string; content: string; of: string }[] = [];
  expected: { id: string; nick: string; text: string; late: boolean; reactions: Record<string, string> }[] = [];

  entry(index: number) {
    const row = this.rows[index];
    assert.ok(row);
    return parseEntry(parse(groupchat(String(index), row.nick, row.content)), index);
  }

  apply(kind: (typeof KINDS)[number], nick: string, choice = 0) {
    const id = String(this.rows.length);
    const text = `text ${id}`;
    const visible = this.expected.filter((message) => message.text);
    const target = visible[choice % visible.length];
    if (!target || kind === "write" || kind === "write late") {
      const late = kind === "write late";
      const delay = late ? `<delay xmlns='${ns.DELAY}' stamp='1969-01-01T00:00:00Z'/>` : "";
      this.rows.push({ nick, of: id, content: `<body>${text}</body>${delay}` });
      this.expected.push({ id, nick, text, late, reactions: {} });
    } else if (kind === "correct") {
      this.rows.push({
        nick: target.nick,
        of: target.id,
        content: `<body>${text}</body><replace xmlns='${ns.CORRECT}' id='sent-${target.id}'/>`,
      });
      target.text = text;
    } else if (kind === "react") {
      const emoji = choice % 3 ? "👍" : "🎉";
      this.rows.push({
        nick,
        of: id,
        content: `<reactions xmlns='${ns.REACTIONS}' id='${target.id}'><reaction>${emoji}</reaction></reactions>`,
      });
      target.reactions[nick] = emoji;
    } else {
      this.rows.push({
        nick: kind === "moderate" ? "" : nick,
        of: id,
        content: `<retract xmlns='${ns.RETRACT}' id='${target.id}'/><body>fallback</body>`,
      });
      if (kind === "moderate" || nick === target.nick) {
        Object.assign(target, { text: "", late: false, reactions: {} });
        for (const row of this.rows.filter(({ of }) => of === target.id))
          row.content = `<retracted xmlns='${ns.RETRACT}' id='sent-${id}'/>`;
      }
    }
    return this.entry(this.rows.length - 1);
  }

  /** The response takes a while, so live entries can overtake it. */
  async read(cursor: Cursor, max: number) {
    const all = [...this.rows.keys()];
    const range =
      "before" in cursor
        ? all.slice(0, Number(cursor.before || all.length))
        : all.slice(Number(cursor.after || -1) + 1);
    const entries = ("before" in cursor ? range.slice(-max) : range.slice(0, max)).map((index) => this.entry(index));
    await settle();
    return { entries, complete: range.length <= max };
  }
}

const shown = (history: History) =>
  history.messages.map(({ id, nick, text, writtenAt, reactions }) => ({
    id,
    nick,
    text,
    late: !!text && !!writtenAt,
    reactions: Object.fromEntries([...reactions].map(([author, { emojis }]) => [author, emojis?.join()])),
  }));

test("the transcript equals the room log despite duplicates, late messages, amendments and reconnects", async () => {
  const step = fc.record({
    kind: fc.constantFrom(...KINDS),
    nick: fc.constantFrom("alice", "bob"),
    choice: fc.nat(50),
    delivery: fc.constantFrom("once", "twice", "missed", "during catch-up", "during jump", "during scroll"),
  });
  const property = fc.asyncProperty(
    fc.array(step, { maxLength: 60, size: "max" }),
    fc.integer({ min: 1, max: 20 }),
    async (steps, pageSize) => {
      const log = new Log();
      const history = new History(
        (cursor) => log.read(cursor, pageSize),
        () => {},
      );
      const loads = new Map([
        ["during catch-up", () => history.loadNewer()],
        ["during jump", () => history.loadLatest()],
        ["during scroll", () => history.loadOlder()],
      ]);
      for (const { kind, nick, choice, delivery } of steps) {
        const loading = loads.get(delivery)?.();
        await Promise.resolve();
        const entry = log.apply(kind, nick, choice);
        if (delivery === "missed") history.atEnd = false;
        else history.receive(entry);
        if (delivery === "twice") history.receive(history.entries[choice] ?? entry);
        await loading;
      }
      while (!history.atEnd) await history.loadNewer();
      while (!history.atStart) await history.loadOlder();
      assert.deepEqual(shown(history), log.expected);
      const tombstones = history.entries.filter(({ id }) => log.entry(Number(id)).removal);
      assert.equal(tombstones.map(({ text }) => text).join(""), "");
    },
  );
  await fc.assert(property, { numRuns: Number(process.env.PROPERTY_RUNS ?? 300) });
});

test("a correction from beyond the window applies after scrolling back to the original", async () => {
  const log = new Log();
  log.apply("write", "alice");
  while (log.rows.length < 1000) log.rows.push({ nick: "bob", of: "", content: "<body>filler</body>" });
  log.apply("correct", "alice");
  const history = new History(
    (cursor, max) => log.read(cursor, max),
    () => {},
  );
  while (!history.atStart) {
    await history.loadOlder();
    assert.ok(history.entries.length <= MAX_WINDOW_ENTRIES);
  }
  assert.equal(history.messages[0]?.text, "text 1000");
});

test("a cached window is replaced if the room has recovered messages since", async () => {
  const log = new Log();
  for (const nick of ["alice", "bob", "carol"]) log.apply("write", nick);
  log.rows.push({ nick: "", of: "", content: `<body>Recovered</body><notice xmlns='${ns.NOTICE}' type='recovered'/>` });
  const history = new History(
    (cursor, max) => log.read(cursor, max),
    () => {},
    [log.entry(0), log.entry(2)],
  );
  await history.loadNewer();
  assert.ok(history.has("1") && history.atEnd);
});

test("a correction by another person appears under that person's name", async () => {
  const log = new Log();
  log.apply("write", "alice");
  log.rows.push({ nick: "bob", of: "", content: `<body>forged</body><replace xmlns='${ns.CORRECT}' id='sent-0'/>` });
  const history = new History(
    (cursor, max) => log.read(cursor, max),
    () => {},
  );
  await history.loadLatest();
  assert.deepEqual(
    history.messages.map(({ nick, text }) => `${nick}: ${text}`),
    ["alice: text 0", "bob: forged"],
  );
});

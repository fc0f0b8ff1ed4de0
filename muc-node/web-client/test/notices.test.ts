import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";
import { parse } from "ltx";
import { buildTranscript } from "../src/state/transcript";
import { t, translate } from "../src/text/catalogue";
import { setLocale } from "../src/text/format";
import german from "../src/text/languages/de";
import english from "../src/text/languages/en";
import spanish from "../src/text/languages/es";
import french from "../src/text/languages/fr";
import { wordNotice } from "../src/text/notices";
import { arrange } from "../src/ui/rows";
import { parseEntry } from "../src/xmpp/entry";
import * as ns from "../src/xmpp/ns";
import { groupchat } from "./support";

process.env.TZ = "Europe/Berlin";
const NOON = Date.parse("2026-03-02T12:00:00Z");

function word(type: string, facts = "") {
  const notice = `<notice xmlns='${ns.NOTICE}' type='${type}' peer='lobby@ship'>${facts}</notice>`;
  return wordNotice(parseEntry(parse(groupchat("1", "rooms.example", `<body>English</body>${notice}`)), NOON));
}

test("a notice is worded in the user's language and time zone", (context) => {
  context.after(() => translate(english));
  translate(german);
  setLocale("de");
  const { headline, details } = word(
    "unreachable",
    "<fact type='unreachable' sites='a b' more='3'/><fact type='since' start='2026-03-02T11:54:46Z'/>",
  );
  assert.equal(headline, "Keine Verbindung zu a, b und 3 weitere");
  assert.deepEqual(details, ["Beginn des Ausfalls: 12:54."]);
});

test("the node's text stands in for missing, unknown and incomplete facts", () => {
  const expected = { headline: "No connection to ship", details: ["English"] };
  assert.deepEqual(word("unreachable"), expected);
  for (const fact of ["<fact type='future'/>", "<fact type='since' start='never'/>"])
    assert.deepEqual(word("unreachable", `<fact type='unreachable' sites='ship'/>${fact}`), expected);
  assert.deepEqual(word("future"), { headline: "English", details: [] });
});

test("a ban on another site names the people, and quotes the reason unchanged", () => {
  const facts =
    "<fact type='user-blocked' sites='ship' user='Bob'/><fact type='banned-by' user='Ann'/>" +
    "<fact type='reason' text='{sites} $1'/>";
  assert.deepEqual(word("blocked", facts), {
    headline: "People at ship do not see messages from Bob",
    details: ["Ann banned this person there.", "Reason: {sites} $1"],
  });
});

test("refusals are worded in every language, and keep the node's text if they have no facts", (context) => {
  context.after(() => translate(english));
  const samples = { unheard: "held", blocked: "members-only", "file-not-kept": "file-in-other-room" };
  for (const [type, fact] of Object.entries(samples)) {
    const texts = [english, german, spanish, french].flatMap((language) => {
      translate(language);
      const { headline, details } = word(type, `<fact type='${fact}' sites='ship'/>`);
      return [headline, ...details];
    });
    assert.equal(new Set(texts).size, 8, type);
    assert.doesNotMatch(texts.join(), /English|\{/);
    assert.deepEqual(word(type), { headline: "English", details: [] });
    assert.deepEqual(word(type, `<fact type='${fact}' sites='ship'/><fact type='future'/>`).details, ["English"]);
  }
});

test("the catalogue words every fact that the protocol's page lists", () => {
  const page = fs.readFileSync(new URL("../../../docs/reference/client-extensions.md", import.meta.url), "utf8");
  const cells = page.match(/## Notices\n[^]*?\n## /)?.[0].match(/^\| `[^|]+/gm) ?? [];
  const types = cells.flatMap((cell) => cell.match(/[a-z-]+/g) ?? []);
  assert.ok(types.length > 20);
  assert.deepEqual(
    types.filter((type) => !t.noticeHeadlines.has(type) && !t.noticeDetails.has(type)),
    [],
  );
});

/** Arranges messages that are given as an author, the minute of arrival and, if delayed, the minute of writing. */
function outline(...messages: [string, number, number?][]) {
  const entries = messages.map(([nick, arrived, written], index) => ({
    ...parseEntry(parse(groupchat(String(index), nick, "<body>Hi</body>")), NOON + arrived * 60_000),
    writtenAt: written === undefined ? undefined : NOON + written * 60_000,
  }));
  return arrange(buildTranscript(entries)).map(({ message, backlog, late, grouped }) =>
    [backlog && `(${backlog})`, late && "late", grouped ? "…" : message.nick].filter(Boolean).join(" "),
  );
}

test("a backlog has one divider, also if local messages interrupt it", () => {
  const rows = outline(
    ["ann", 0],
    ["bob", 9, 1],
    ["bob", 9, 2],
    ["ann", 9],
    ["bob", 10, 3],
    ["bob", 10],
    ["bob", 30, 20],
  );
  assert.deepEqual(rows, ["ann", "(3) late bob", "late …", "ann", "late bob", "bob", "(1) late bob"]);
});

test("the history that a room starts with is not late", () => {
  const rows = outline(["bob", 60, 1], ["bob", 60, 2], ["bob", 60, 40], ["ann", 61], ["bob", 63, 62]);
  assert.deepEqual(rows, ["bob", "…", "bob", "ann", "(1) late bob"]);
});

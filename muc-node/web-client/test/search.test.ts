import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse } from "ltx";
import { Search } from "../src/state/search";
import { excerpt, splitMatches } from "../src/text/highlight";
import { Failure } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { attr, childText } from "../src/xmpp/stanza";
import { FakeLink } from "./support";

/** `matches[time]` is the room that has a match at that time. A query examines `span` times. Room "x" refuses. */
function archives(matches: string[], span: number) {
  const link = new FakeLink();
  link.request = async (_type, room, query) => {
    if (room === "x") throw new Failure("forbidden");
    const end = Number(childText(query.getChild("set"), "before") || matches.length);
    const start = Math.max(0, end - span);
    for (let time = start; time < end; time++) {
      if (matches[time] !== room) continue;
      link.deliver(`<message from='${room}'><result xmlns='${ns.MAM}' queryid='${attr(query, "queryid")}'><forwarded>
        <delay xmlns='${ns.DELAY}' stamp='${new Date(time + 1).toISOString()}'/><message from='${room}/Sam'>
        <body>w</body><stanza-id xmlns='${ns.SID}' by='${room}' id='${time}'/></message></forwarded></result></message>`);
    }
    return parse(`<fin complete='${start === 0}'><set><first>${start}</first></set></fin>`);
  };
  return link;
}

test("a search returns each match once and newest first, despite overlapping criteria, empty pages and a room that refuses", () => {
  const histories = fc.array(fc.constantFrom("a", "b", "c"), { maxLength: 60, size: "max" });
  return fc.assert(
    fc.asyncProperty(histories, fc.integer({ min: 1, max: 6 }), async (matches, span) => {
      const search = new Search(
        { link: archives(matches, span), changed() {} },
        ["a", "b", "c", "x"],
        { text: "w" },
        { text: "W" },
      );
      while (search.hasMore) await search.loadMore();
      assert.deepEqual(
        search.results.map(({ room }) => room),
        matches.toReversed(),
      );
      assert.deepEqual([...search.failures.keys()], ["x"]);
    }),
  );
});

test("highlighting follows the node's rules for words", () => {
  for (const [search, expected] of Object.entries({
    " cafe x ": "|CAFÉ|, cafeteria, |cafe\u0301|",
    cast: "|casts|, broadcast",
    "lodz strasse": "|Łódź|, |Straße|",
    "⭐ ❗": "a|⭐|b |‼️|",
    "كتاب 12": "|کتـاب| |۱۲|",
    น้ำ: "ดื่ม|น้ำ|เย็น",
    が: "か|が|",
    "db-01 db": "|db-01|.example and |db| or 01",
    東京: "明日は|東京|へ、京都",
    ".*": "no pattern",
  })) {
    assert.equal(splitMatches(expected.replaceAll("|", ""), search).join("|"), expected);
  }
});

test("the excerpt of a long message contains the match", () => {
  assert.match(excerpt(`${"🎉 ".repeat(900)}needle${" b".repeat(900)}`, "needle"), /^….{100}needle.{294}…$/u);
  assert.match(excerpt(`${"🇵🇱".repeat(900)} Łódź${" b".repeat(900)}`, "lodz"), /^…(🇵🇱){99} Łódź/u);
});

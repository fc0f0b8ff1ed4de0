import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { parse } from "ltx";
import { capabilities, describeClient } from "../src/xmpp/capabilities";
import { locateRoom } from "../src/xmpp/discovery";
import { parseEntry } from "../src/xmpp/entry";
import { Failure, type Link } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { textContent } from "../src/xmpp/outgoing";
import { attr, xml } from "../src/xmpp/stanza";
import { groupchat, ROOM } from "./support";

test("the capabilities hash matches the features", () => {
  const features = describeClient()
    .getChildren("feature")
    .map((feature) => attr(feature, "var"))
    .sort();
  assert.equal(
    attr(capabilities(), "ver"),
    createHash("sha1")
      .update(`client/web//Warren<${features.join("<")}<`)
      .digest("base64"),
  );
});

test("the offsets of replies and mentions count code points", () => {
  const references = [{ uri: "xmpp:bob@example", start: 3, end: 7 }];
  const content = textContent(ROOM, { text: "🎉 @bob", references, reply: { id: "1", nick: "🐇" } });
  const stanza = parse(groupchat("2", "me", content.join("")));
  assert.equal(attr(stanza.getChild("reference"), "begin"), "5");
  assert.equal(parseEntry(stanza, 0).text, "🎉 @bob");
});

test("only the exact header in a groupchat message makes it urgent", () => {
  const message = (value: string) =>
    groupchat(
      "1",
      "bob",
      `<body>Fire</body><headers xmlns='${ns.SHIM}'><header name='Urgency'>${value}</header></headers>`,
    );
  const isUrgent = (stanza: string) => !!parseEntry(parse(stanza), 0).urgent;
  assert.equal(isUrgent(message("high")), true);
  assert.equal(isUrgent(message("high\uFEFF")), false);
  assert.equal(isUrgent(message("high").replace("groupchat", "chat")), false);
});

test("a message sets the topic exactly if the room takes it for a subject", () => {
  for (const [content, kind] of [
    ["<subject>Tea</subject>", "topic"],
    ["<subject>Tea</subject><body xmlns='other'>text</body>", "topic"],
    [`<subject>Tea</subject><reactions xmlns='${ns.REACTIONS}' id='0'/>`, "topic"],
    ["<subject>Tea</subject><body/>", "other"],
    ["<subject>Tea</subject><thread>1</thread>", "other"],
    ["<subject xmlns='other'>Tea</subject>", "other"],
    ["<body xmlns='other'>hidden from searches</body>", "other"],
    ["<subject>Tea</subject><body>text</body>", "text"],
  ] as const) {
    const stanza = groupchat("1", "bob", content);
    for (const text of [stanza, stanza.replace("<message", "<message xmlns='jabber:client'")]) {
      assert.equal(parseEntry(parse(text), 0).kind, kind, text);
    }
  }
});

test("characters that XML forbids are replaced", () => {
  assert.equal(xml("body", {}, "\u001B\uD800🎉\n").getText(), "\uFFFD\uFFFD🎉\n");
});

test("another site's address of a room leads to the local one", async () => {
  const locate = (condition: string, room: string) => {
    const request = () => Promise.reject(Failure.parse(parse(`<error>${condition}</error>`)));
    return locateRoom({ request } as unknown as Link, "ship.lit", room);
  };
  assert.equal(await locate("<gone>xmpp:tea%25hq.lit@ship.lit?join</gone>", "tea@hq.lit"), "tea%hq.lit@ship.lit");
  assert.equal(await locate("<not-allowed/>", "tea@ship.lit"), "tea@ship.lit");
  await assert.rejects(locate("<not-allowed/>", "tea@hq.lit"), { condition: "not-allowed" });
});

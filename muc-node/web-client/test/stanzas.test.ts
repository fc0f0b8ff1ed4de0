import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { parse } from "ltx";
import { capabilities, describeClient } from "../src/xmpp/capabilities";
import { locateRoom } from "../src/xmpp/discovery";
import { parseEntry } from "../src/xmpp/entry";
import { Failure, type Link } from "../src/xmpp/link";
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
  const content = textContent(ROOM, { text: "🎉 @bob", mentions: ["bob"], reply: { id: "1", nick: "🐇" } });
  const stanza = parse(groupchat("2", "me", content.join("")));
  assert.equal(attr(stanza.getChild("reference"), "begin"), "6");
  assert.equal(parseEntry(stanza, 0).text, "🎉 @bob");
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

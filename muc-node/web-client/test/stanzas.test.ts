import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { parse } from "ltx";
import { capabilities, describeClient } from "../src/xmpp/capabilities";
import { parseEntry } from "../src/xmpp/entry";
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

import assert from "node:assert/strict";
import { test } from "node:test";
import { proseOf } from "../src/text/prose";
import { withoutMarkers } from "../src/text/styling";
import { GAP } from "../src/text/words";
import vectors from "./text-vectors.json";

// Each vector has a text, its prose, and the text of its notification. The node tests the same file.
for (const [text = "", prose, shown] of vectors) {
  test(`agrees with the node on ${JSON.stringify(text)}`, () => {
    assert.equal(proseOf({ text }).replace(new RegExp(`${GAP}+`, "g"), "□"), prose);
    assert.equal(withoutMarkers(text, { shortCodes: new Map([["thumbsup", "👍"]]) }), shown);
  });
}

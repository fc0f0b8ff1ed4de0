import assert from "node:assert/strict";
import { test } from "node:test";
import { describeSpeed, describeUsage } from "../src/text/site-links";

const link = {
  domain: "rooms.hq.lit",
  slow: true,
  bitsPerSecond: 2140,
  atLeast: false,
  bytesToday: 996_000,
  budgetBytes: 0,
  spent: false,
};
const plain = (text: string) => text.replaceAll("\u00A0", " ");

test("a link's rate has two significant digits, and is left out while it is unknown", () => {
  assert.equal(plain(describeSpeed(link)), "Slow, about 2.1 kbit/s");
  assert.equal(describeSpeed({ ...link, bitsPerSecond: 0 }), "Slow");
  const fast = { ...link, slow: false, bitsPerSecond: 384_000, atLeast: true };
  assert.equal(plain(describeSpeed(fast)), "Fast, at least 380 kbit/s");
});

test("today's bytes are shown against the budget, if there is one", () => {
  assert.equal(plain(describeUsage(link)), "1 MB today");
  assert.equal(plain(describeUsage({ ...link, budgetBytes: 20_000_000 })), "1 MB of 20 MB today");
});

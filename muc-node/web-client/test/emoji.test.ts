import assert from "node:assert/strict";
import { test } from "node:test";
import { nameToEmoji } from "gemoji";
import { emojiSearch } from "../src/text/emoji-search";

test("the first result of the emoji search is the emoji of that name", () => {
  const find = emojiSearch(Object.entries(nameToEmoji), ["👍", "✅"]);
  const expected = {
    ...{ rocket: "🚀", fire: "🔥", check: "✅", eyes: "👀", heart: "❤️", ship: "🚢", star: "⭐", warning: "⚠️" },
    ...{ " Rocket ": "🚀", ":tada:": "🎉", "thumbs up": "👍", thum: "👍", "+1": "👍", "⚓": "⚓", xyzzy: undefined },
  };
  assert.deepEqual(Object.fromEntries(Object.keys(expected).map((filter) => [filter, find(filter)[0]])), expected);
});

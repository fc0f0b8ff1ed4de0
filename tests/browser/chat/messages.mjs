// Writing, amending and linking messages.
import assert from "node:assert/strict";
import { bot, device, tab, test } from "./world.mjs";

/** @param {string} name The name of a new room of Alice's, which Dave joins. */
async function meet(name) {
  const alice = await device("alice");
  const dave = await device("dave");
  const room = await alice.create(name);
  await dave.join(room);
  return { alice, dave, room };
}

test("a code fence with a language is shown as code", async () => {
  const { alice, dave } = await meet("Code");
  await alice.write("*Look*:\n```rust\nlet x = *y* 2;\n```");
  await dave.waitFor("article strong", "Look");
  assert.deepEqual(await dave.texts("article pre"), ["let x = *y* 2;"]);
});

test("users complete names, reply, edit, delete and moderate with the keyboard", async () => {
  const { alice, dave } = await meet("Design");
  await alice.waitFor(".people", "2 people");
  await alice.page.type("textarea", "@da");
  await alice.waitFor("[role=option]", "dave");
  await alice.page.keyboard.press("Tab");
  await dave.waitFor(".activity", "alice is typing");
  await alice.page.keyboard.type("redy?\n");
  await dave.waitFor(".mention", "@dave redy?");
  await dave.waitForNo(".activity", "typing");
  await dave.act("redy?", "Reply");
  await dave.write("Nearly");
  await alice.waitFor(".quote", "redy?");

  await alice.page.keyboard.press("ArrowUp");
  await alice.write("ready?");
  await dave.waitFor("article", "(edited)");
  assert.deepEqual(await dave.texts("article .text"), ["ready?", "Nearly"]);

  await alice.act("ready?", "Delete");
  await alice.submitDialog();
  await alice.act("Nearly", "Delete");
  await alice.fill("dialog input", "Off topic");
  await alice.submitDialog();
  await dave.waitFor(".removed", "Off topic");
  await dave.page.reload();
  await dave.waitFor(".edge", "no earlier messages");
  assert.deepEqual(await dave.texts(".removed, article .text"), [
    "This message was deleted.",
    "A moderator removed this message: Off topic",
  ]);
});

test("a reaction moves no message, and a link opens an old message after a login", async () => {
  const alice = await device("alice");
  const room = await alice.create("Links");
  const erin = await bot("erin");
  await erin.join(room, "Erin");
  await erin.say(room, "older", "newer");
  await alice.page.reload();
  await alice.waitFor(".edge", "no earlier messages");
  const firstTime = (/** @type {typeof alice} */ user) =>
    user.page.$eval("a.time", ({ href, title }) => ({ href, title }));
  const before = await firstTime(alice);
  // The time is shown to the second.
  await new Promise((resolve) => setTimeout(resolve, 1000));
  await alice.act("older", "Add a reaction");
  await alice.press("dialog button", "🎉");
  await alice.waitFor(".reactions [aria-pressed=true]", "🎉 1");
  await erin.say(room, ...Array.from({ length: 60 }, (_, index) => `filler ${index}`));

  const other = await tab(before.href);
  await other.logIn("alice");
  await other.waitFor(".jump");
  assert.ok(await (await other.waitFor(".linked .reactions", "🎉 1")).isIntersectingViewport());
  assert.deepEqual((await other.texts("article .text")).slice(0, 2), ["older", "newer"]);
  assert.deepEqual(await firstTime(other), before);
});

test("a reaction takes one click, and the picker leaves the page usable", async () => {
  const alice = await device("alice");
  await alice.create("Cheers");
  await alice.write("Released");
  await (await alice.waitFor("article", "Released")).hover();
  await (await alice.waitFor(".actions button", "👍")).click();
  await alice.waitFor(".reactions [aria-pressed=true]", "👍 1");

  await alice.act("Released", "Add a reaction");
  await alice.waitFor("dialog:not(:modal) input:focus");
  await alice.page.click("textarea");
  await alice.waitForNo("dialog");
  await alice.waitFor("textarea:focus");

  await alice.act("Released", "Add a reaction");
  await alice.fill("dialog input", "rocket");
  await alice.waitFor(".found button", "🚀");
  await alice.page.keyboard.press("Enter");
  await alice.waitFor("article:focus-within .reactions", "🚀 1");

  await alice.press("[aria-label='Insert an emoji']");
  await alice.press("dialog button", "☕");
  await alice.waitFor("textarea:focus");
  assert.equal(await alice.page.$eval("textarea", (field) => field.value), "☕");
});

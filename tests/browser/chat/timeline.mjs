// The look of a room's messages, and the view and the focus while the user works in it.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./inspect.mjs";
import { bot, DESKTOP, device, hq, PHONE, ship, test } from "./world.mjs";

/** @typedef {import("./world.mjs").User} User */

/** @type {(count: number) => string[]} */
const reports = (count) => Array.from({ length: count }, (_, index) => `Report r${index}x`);

/** @type {(user: User, selector: string, text?: string) => Promise<{y: number, height: number}>} */
async function boxOf(user, selector, text) {
  const box = await (await user.waitFor(selector, text)).boundingBox();
  assert.ok(box);
  return box;
}

/**
 * Presses a key until an element has the focus.
 * @type {(user: User, selector: string, ...keys: import("puppeteer-core").KeyInput[]) => Promise<void>}
 */
async function reach(user, selector, ...keys) {
  for (let presses = 0; !(await user.page.$(`${selector}:focus`)); presses++) {
    assert.ok(presses < 60, `${keys.join("+")} does not reach ${selector}`);
    await user.chord(...keys);
  }
}

/** @type {(story: (user: User, bob: import("./bot.mjs").Bot, room: string) => Promise<void>) => () => Promise<void>} */
const atBothSizes = (story) => async () => {
  const bob = await bot("bob");
  for (const size of [DESKTOP, PHONE]) {
    const user = await device(`alice${size.width}`);
    const room = await user.create(`Room${size.width}`);
    await user.page.setViewport(size);
    await bob.join(room, "Bob");
    await story(user, bob, room);
    await user.page.close();
  }
};

test(
  "the view keeps following while suggestions and lines change the message box",
  atBothSizes(async (user, bob, room) => {
    for (const name of ["Bea", "Ben", "Boris"]) await (await bot(name.toLowerCase())).join(room, name);
    await bob.say(room, ...reports(60));
    await user.waitForMessage("r59x");
    await reach(user, "textarea", "Tab");
    for (const delay of [0, 15, 40, 120]) {
      await user.page.keyboard.type("@bo", { delay });
      await user.waitFor("[role=option]", "boris");
      await bob.say(room, `After ${delay} ms`);
      await user.waitForMessage(`After ${delay} ms`);
      for (let line = 0; line < 3; line++) await user.chord("Shift", "Enter");
      for (let character = 0; character < 6; character++) await user.page.keyboard.press("Backspace", { delay });
      await bob.say(room, `Still after ${delay} ms`);
      assert.ok(await (await user.waitFor("article", `Still after ${delay} ms`)).isIntersectingViewport());
      assert.deepEqual(await user.texts(".jump"), []);
    }
  }),
);

test(
  "the actions leave a grouped message uncovered, and a deletion keeps the focus",
  atBothSizes(async (user) => {
    for (const text of ["First", `Second, ${"and so on ".repeat(30)}`]) await user.page.keyboard.type(`${text}\n`);
    await user.waitFor("article.grouped", "Second");
    await reach(user, ".transcript", "Shift", "Tab");
    await user.page.keyboard.press("ArrowUp");
    const bar = await boxOf(user, "article:focus .actions");
    assert.ok(bar.y + bar.height <= (await boxOf(user, ".text", "Second")).y);

    await reach(user, "[aria-label=Delete]", "Tab");
    await user.page.keyboard.press("Enter");
    await user.waitFor("dialog");
    await reach(user, "dialog .primary", "Tab");
    await user.page.keyboard.press("Enter");
    await user.waitFor("article:focus .removed");

    // A reaction's button disappears with the last reaction.
    await user.page.keyboard.press("ArrowUp");
    await user.waitFor("article:focus .actions");
    await reach(user, "[aria-label='Add a reaction']", "Tab");
    await user.page.keyboard.press("Enter");
    await user.press("dialog button", "🚀");
    await user.press(".reactions button", "🚀");
    await user.waitForNo(".reactions");
    await user.waitFor("article:focus", "First");
  }),
);

test(
  "the arrow keys continue from a search result, and a jump keeps the focus",
  atBothSizes(async (user, bob, room) => {
    await bob.say(room, ...reports(400));
    await user.chord("Control", "Shift", "F");
    await user.search("r100x", 1);
    await reach(user, ".result", "Tab");
    await user.page.keyboard.press("Enter");
    await user.waitFor("article.linked:focus", "r100x");
    await user.waitForMessage("r99x");
    await user.page.keyboard.press("ArrowUp");
    await user.waitFor("article:focus", "r99x");

    await reach(user, ".transcript", "Shift", "Tab");
    await user.page.keyboard.press("ArrowUp");
    await user.waitFor("article:focus", "r100x");

    await reach(user, ".jump", "Tab");
    await user.page.keyboard.press("Enter");
    await user.waitForMessage("r399x");
    await user.waitFor(".transcript:focus");
    await user.page.keyboard.press("ArrowUp");
    await user.waitFor("article:focus", "r399x");
  }),
);

test("a busy room is compact, and a long message opens where it is", async () => {
  const [alice, erin, bob] = await Promise.all([device("alice"), bot("erin"), bot("bob", ship)]);
  const room = hq.room("bridge");
  await alice.join(room);
  await Promise.all([erin.join(room, "Erin Okafor"), bob.join(ship.room("bridge"), "Bob")]);
  await erin.say(room, ...reports(25));
  const log = Array.from({ length: 700 }, (_, index) => `pump-2: pressure ${index} is within its limits`);
  await bob.say(ship.room("bridge"), log.join("\n"));
  await alice.waitForMessage("pressure 699");
  await erin.say(room, "Restart it with:\n```sh\nsystemctl restart pump@2\n```");
  await alice.waitForMessage("systemctl");
  await alice.write("I will do that at noon");
  await alice.act("at noon", "Edit");
  await alice.write("I will do that at one");
  await alice.waitFor("article", "(edited)");
  await inspect(alice, "busy");

  assert.deepEqual(await alice.texts(".divider:not(.new)"), ["Today"]);
  assert.ok((await alice.texts("article:not(.grouped)")).filter((text) => text?.includes("Report")).length >= 3);
  const [language, code] = [await boxOf(alice, ".text small", "sh"), await boxOf(alice, "pre")];
  assert.ok(language.y >= code.y, "the language is within the frame of its code");
  // The divider of the unread messages can start a new group at any report.
  const line = (await boxOf(alice, "article.grouped", "Report")).height;
  assert.ok((await boxOf(alice, "article .body", "at one")).height <= line);

  const collapsed = await boxOf(alice, "article", "pump-2");
  assert.ok(collapsed.height < DESKTOP.height / 2);
  await (await alice.waitFor("article button", "Show more")).click();
  await erin.say(room, "Noted");
  await alice.waitForMessage("Noted");
  const open = await boxOf(alice, "article", "pump-2");
  assert.ok(open.y === collapsed.y && open.height > 10_000);
  await alice.press("article button", "Show less");
  assert.ok(await (await alice.waitFor("article:has([aria-expanded=false])")).isIntersectingViewport());

  for (const site of [hq, ship]) site.link.cut();
  await alice.waitFor(".site[data-state=unreachable]");
  await alice.act("pump-2", "Add a reaction");
  await alice.press("dialog button", "🚀");
  await alice.waitFor("article .delivery", "Your reaction · Waiting for");
  for (const text of ["Are you there?", "Hello?", "Wrong room", "Call me"]) await alice.write(text);
  await alice.act("Wrong room", "Delete");
  await alice.submitDialog();
  await alice.waitFor("article:has(.removed) .delivery", "Waiting for");
  await alice.waitFor("article:has(.delivery)", "Call me");
  await alice.page.focus("textarea");
  await sleep(100);
  await inspect(alice, "busy-outage");
  for (const size of [DESKTOP, PHONE]) {
    await alice.page.setViewport(size);
    assert.ok((await boxOf(alice, "article:has(.delivery) .body", "Are you there?")).height <= line);
  }
});

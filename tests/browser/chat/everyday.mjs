// Formatting, emoji, /msg, and an outage outside a room.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { addPerson, bot, device, hq, PHONE, ship, test } from "./world.mjs";

test("the message box formats text, finds an emoji by its name, and writes to a person who is absent", async () => {
  await addPerson("cdiaz", "Carol Diaz");
  const user = await device("alice");
  const room = await user.create("Notes");
  const box = () => user.page.$eval("textarea", (field) => field.value);
  await user.fill("textarea", "Restart now");
  await user.chord("Control", "Shift", "ArrowLeft");
  await user.chord("Control", "i");
  assert.equal(await box(), "Restart _now_");
  await user.chord("Control", "z");
  assert.equal(await box(), "Restart now");
  await user.chord("Control", "b");
  await user.page.keyboard.press("End");
  await user.page.click("[aria-label=Formatting]");
  await user.page.keyboard.press("Space");
  await user.page.click("[aria-label=Code]");
  await user.page.keyboard.type("db-01");
  await inspect(user, "formatting");
  await user.page.keyboard.press("End");
  await user.page.keyboard.press("Space");
  await user.press("[aria-label='Insert an emoji']");
  for (const [name, emoji] of Object.entries({ check: "✅", eyes: "👀", fire: "🔥", rocket: "🚀" })) {
    await user.fill("dialog input", name);
    await user.waitFor(".found > :first-child", emoji);
  }
  await user.page.keyboard.press("Enter");
  await user.waitFor("textarea:focus");
  await user.page.waitForFunction(() => document.querySelector("textarea")?.value.includes("🚀"));
  await user.page.keyboard.press("Enter");
  await user.waitForMessage("🚀");
  assert.deepEqual(await user.texts("article :is(strong, code)"), ["now", "db-01"]);

  await user.act("Restart", "Delete");
  await inspect(user, "delete");
  await user.press("dialog button", "Cancel");
  await user.waitForNo("dialog");
  await user.write("/msg carol Lunch?");
  await user.waitFor("h1", "Carol Diaz");
  await user.waitForMessage("Lunch?");
  await user.open(room);
  await user.waitForMessage("Restart");
  assert.deepEqual(await user.texts(".lists .row .grow"), ["Notes", "Carol Diaz"], "only rooms look like rooms");
});

test("the sidebar, the inbox, the search and a phone's room list show an outage until it ends", async () => {
  const alice = await device("alice");
  await alice.join(hq.room("bridge"));
  const bob = await bot("bob", ship);
  await bob.join(ship.room("bridge"), "Bob");
  await alice.waitFor(".site[data-state=reachable]");
  await alice.create("Ashore");
  await alice.page.reload();
  await alice.waitForRoom(hq.room("ashore"));

  for (const site of [hq, ship]) site.link.cut();
  await bob.say(ship.room("bridge"), "Anybody there?");
  const sibling = await bot("erin");
  await sibling.join(hq.room("bridge"), "Erin");
  await sibling.say(hq.room("bridge"), "Come in, please");
  const text = "No connection to";
  await alice.waitFor(".sidebar .outage", text);
  await alice.page.setViewport(PHONE);
  for (const page of ["rooms", "search", "inbox"]) {
    // After a reload, the client has seen no notice.
    await alice.page.goto("about:blank");
    await alice.page.goto(`${hq.url}/chat#page=${page}`);
    assert.ok(await (await alice.waitFor(page === "rooms" ? ".sidebar .outage" : "main .outage", text)).isVisible());
    await inspect(alice, `outage-${page}`);
    await alice.page.setViewport(PHONE);
  }
  for (const site of [hq, ship]) site.link.restore();
  await alice.waitForNo(".outage");
});

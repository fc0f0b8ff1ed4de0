// Searching one room and all rooms.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { addPerson, bot, device, PHONE, test } from "./world.mjs";

test("a search merges rooms, filters, highlights, and opens a result in its context", async () => {
  const user = await device("sven");
  const storage = await user.create("Storage");
  const network = await user.create("Network");
  await addPerson("erin", "Erin Okafor");
  const erin = await bot("erin");
  for (const room of [storage, network]) await erin.join(room, "eo");
  const checks = Array.from({ length: 90 }, (_, index) => `check ${index}`);
  await erin.say(storage, "What broke?", "The disk of `db-01` in *Zürich* is full", ...checks);
  for (const text of ["Zurich is back", "The password for Zurich"]) await user.write(text);
  await user.act("The password", "Delete");
  await user.submitDialog();
  await user.waitFor(".removed");

  await user.press("[aria-label='Search here']");
  await user.search("zurich", 1);
  assert.deepEqual(await user.texts(".result .text"), ["Zurich is back"]);
  await user.page.select(".filters select", "");
  await user.search("zurich", 2);
  assert.deepEqual(await user.texts(".place, mark"), ["Network", "Zurich", "Storage", "Zürich"]);
  await inspect(user, "search");
  await user.fill("[name=author]", "Erin");
  await user.search("zurich", 1);
  await user.page.keyboard.press("ArrowDown");
  await user.page.keyboard.press("Enter");
  await user.waitFor(".jump");
  assert.ok(await (await user.waitFor(".linked", "db-01")).isIntersectingViewport());
  await user.waitForMessage("What broke?");
  assert.ok(await (await user.waitFor(".result[aria-current=true]", "db-01")).isVisible(), "beside the room");
  await user.page.focus("textarea");
  await inspect(user, "search-result");

  await user.page.goBack();
  await user.waitFor(".result", "db-01");
  await user.press("[aria-label='Choose days']");
  await (await user.waitFor("[name=from]")).focus();
  await user.page.type("[name=from]", "01012020");
  await user.search("zurich", 1);
  await user.page.type("[name=until]", "02022020");
  await user.search("zurich", 0);
  await inspect(user, "search-days");

  // Without a word, notices, the deleted message and its deletion are no results.
  await user.press("[aria-label='Choose days']");
  for (const [author, count] of Object.entries({ SVEN: 1, okafor: 20, EO: 20, nobody: 0 })) {
    await user.fill("[name=author]", author);
    await user.search("", count);
  }
  const today = await user.page.evaluate(() => new Date().toLocaleDateString("sv"));
  await user.page.evaluate((hash) => (location.hash = hash), `#page=search&within=${network}&from=${today}`);
  await user.waitFor(".search [role=status]", "1 result");

  // A result follows its message, which the user changes beside it.
  await user.press(".result", "is back");
  await user.waitFor(".linked", "is back");
  await user.act("is back", "Edit");
  await user.waitFor(".intent");
  await user.write("Zurich is down again");
  await user.waitFor(".result", "down again");
  await user.act("down again", "Delete");
  await user.submitDialog();
  await user.waitForNo(".result", "Zurich");

  await user.open(network);
  await user.chord("Control", "Shift", "F");
  await user.search("check 34", 1);
  await user.search("check", 20);
  for (const count of [40, 60, 80, 90]) {
    await user.press(".next");
    await user.waitFor(".search [role=status]", `${count} results`);
  }
  assert.deepEqual(await user.texts(".result .text"), checks.reverse());

  // Back returns to the 71st result, also on a phone, and after a reload.
  await user.page.setViewport(PHONE);
  const formHeight = await user.page.$eval(".search form", (form) => form.clientHeight);
  assert.ok(formHeight < PHONE.height / 8, `the form takes ${formHeight} pixels`);
  for (const reloads of [false, true]) {
    await user.press(".result", "check 19");
    assert.ok(await (await user.waitFor(".linked", "check 19")).isVisible());
    if (reloads) await user.page.reload().then(() => user.waitForRoom(storage));
    await user.page.evaluate(() => history.back());
    assert.ok(await (await user.waitFor(".result:focus", "check 19")).isIntersectingViewport());
  }
  await user.search("?!", 0);
  await user.waitFor(".search [role=alert]", "word");
  await user.press(".search-panel [aria-label=Close]");
  await user.waitFor(`[data-room="${network}"] [aria-label="Search here"]:focus`);
});

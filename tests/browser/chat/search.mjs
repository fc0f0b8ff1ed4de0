// Searching one room and all rooms.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { bot, device, test } from "./world.mjs";

test("a search merges rooms, filters, highlights, and opens a result in its context", async () => {
  const user = await device("sven");
  const storage = await user.create("Storage");
  const network = await user.create("Network");
  const erin = await bot("erin");
  for (const room of [storage, network]) await erin.join(room, "Erin");
  const checks = Array.from({ length: 35 }, (_, index) => `check ${index}`);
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
  await user.fill("[name=author]", "erin");
  await user.search("zurich", 1);
  await user.page.keyboard.press("ArrowDown");
  await user.page.keyboard.press("Enter");
  await user.waitFor(".jump");
  assert.ok(await (await user.waitFor(".linked", "db-01")).isIntersectingViewport());
  await user.waitForMessage("What broke?");

  await user.page.goBack();
  await user.waitFor(".result", "db-01");
  await user.page.type("[name=from]", "01012020");
  await user.search("zurich", 1);
  await user.page.type("[name=until]", "02022020");
  await user.search("zurich", 0);

  await user.open(network);
  await user.chord("Control", "Shift", "F");
  await user.search("check 34", 1);
  await user.search("check", 20);
  await user.press(".next");
  await user.waitFor(".search [role=status]", "35 results");
  assert.deepEqual(await user.texts(".result .text"), checks.reverse());
  await user.search("?!", 0);
  await user.waitFor(".search [role=alert]", "word");
});

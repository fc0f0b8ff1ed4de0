// Removing a message whose edit is far from its first version.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { bot, device, hq, ship, test } from "./world.mjs";

/** @typedef {import("./world.mjs").User} User */

const FIRST_VERSION = "The password is swordfish";
const EDIT = "The password is in the vault";

/** @type {(author: User, room: string) => Promise<void>} */
async function editMuchLater(author, room) {
  await author.write(FIRST_VERSION);
  await author.waitForMessage(FIRST_VERSION);
  const erin = await bot("erin");
  await erin.join(room, "Erin");
  await erin.say(room, "Which password?", ...Array.from({ length: 149 }, (_, index) => `filler ${index}`));
  await author.waitForMessage("filler 148");
  await author.act(FIRST_VERSION, "Edit");
  await author.write(EDIT);
  await author.waitForMessage(EDIT);
}

/** @type {(user: User) => Promise<void>} */
async function removeAfterReload(user) {
  const link = await (await user.waitFor("article", EDIT)).$eval("a.time", (time) => time.href);
  await user.page.goto("about:blank");
  await user.page.goto(link);
  await user.waitFor("article.linked:focus", EDIT);
  await user.act(EDIT, "Delete");
  await inspect(user, "delete-message");
  await user.submitDialog();
  await user.waitFor(".removed");
}

/** @type {(reader: User, room: string) => Promise<void>} */
async function assertNoVersionIsLeft(reader, room) {
  await reader.join(room);
  await reader.waitFor("article");
  await reader.press("[aria-label='Search here']");
  // The index has passed the first version once it has the next message.
  await reader.search("which", 1);
  await reader.press(".result");
  await reader.waitFor(".linked", "Which password?");
  await reader.waitFor(".edge", "no earlier messages");
  await reader.waitFor("article .removed");
  assert.doesNotMatch((await reader.texts("article")).join(), /swordfish|vault/);
  await reader.press("[aria-label='Search here']");
  await reader.search("password", 1);
  assert.deepEqual(await reader.texts(".result .text"), ["Which password?"]);
}

test("deleting an edit deletes the first version on both sites", async () => {
  const alice = await device("alice");
  await alice.join(hq.room("operations"));
  await editMuchLater(alice, hq.room("operations"));
  await removeAfterReload(alice);
  await assertNoVersionIsLeft(await device("dave"), hq.room("operations"));
  await assertNoVersionIsLeft(await device("sam", ship), ship.room("operations"));
});

test("moderating an edit removes the first version", async () => {
  const alice = await device("alice");
  const dave = await device("dave");
  const room = await alice.create("Secrets");
  await dave.join(room);
  await editMuchLater(dave, room);
  await alice.waitForMessage(EDIT);
  await removeAfterReload(alice);
  await assertNoVersionIsLeft(await device("nora"), room);
});

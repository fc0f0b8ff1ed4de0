// Stored private conversations, and private messages through a room.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { until } from "./site.mjs";
import { bot, device, hq, ship, tab, test } from "./world.mjs";

test("a private message to a user who has just closed the tab waits in the room list, and can be found", async () => {
  const alice = await device("alice");
  const room = await alice.create("Corridor");
  const fiona = await device("fiona");
  await fiona.join(room);
  await fiona.write("I am off");
  await alice.press("article button", "fiona");
  await fiona.page.goto("about:blank");
  await alice.press("dialog button", "Write privately");
  await alice.waitFor("h1", "fiona");
  await alice.write("Your appraisal is on Monday");
  await alice.waitForMessage("appraisal");

  await fiona.page.goto(`${hq.url}/chat`);
  await fiona.waitFor("title", "(1)");
  await fiona.waitFor(".sidebar .unread", "alice1");
  await fiona.press(".sidebar a", "Search messages");
  await fiona.search("appraisal", 1);
  await fiona.press(".result");
  await fiona.waitForMessage("appraisal");
  await fiona.write("Thank you");
  await alice.waitForMessage("Thank you");
  await fiona.waitForNo(".sidebar .unread");
  await inspect(fiona, "conversation");

  await fiona.choose("Close the conversation");
  await fiona.submitDialog();
  await fiona.waitForRoom(room);
  const alerts = await fiona.recordAlerts();
  await alice.write("Bring coffee");
  await fiona.waitFor(".sidebar .unread", "alice1");
  await until("the notification appears", async () => (await alerts.jsonValue()).shown.length > 0);
  assert.deepEqual(await alerts.jsonValue(), { shown: ["alice (private): Bring coffee"], tones: 2 });
});

test("a conversation starts from the switcher or the room list, and a block stops it until it is lifted", async () => {
  const alice = await device("alice");
  const dave = await device("dave");
  await alice.chord("Control", "k");
  await alice.page.keyboard.type("dav");
  await alice.waitFor("[aria-selected=true]", "dave@");
  await alice.page.keyboard.press("Enter");
  await alice.waitFor("h1", "dave");
  await alice.waitFor("textarea:focus");
  await alice.write("Buy my old bicycle");
  await dave.press(".sidebar .unread", "alice");
  await dave.waitForMessage("bicycle");
  await dave.choose("Block");
  await dave.submitDialog();
  await dave.waitFor(".composer", "You have blocked alice");
  await inspect(dave, "blocked");
  await alice.write("Half price");
  await alice.waitFor(".pending .problem", "Not sent");

  await dave.press(".sidebar button", "New conversation");
  await dave.press("dialog button", "Unblock");
  await dave.waitForNo("dialog button", "Unblock");
  await dave.page.type("dialog input", "nobody\n");
  await dave.waitFor("dialog .empty", "Nothing matches");
  await dave.fill("dialog input", "alice");
  await dave.waitFor("[aria-selected=true]", "alice@");
  await dave.page.keyboard.press("Enter");
  await dave.waitForNo("dialog");
  await alice.press(".pending button", "Send again");
  await dave.waitForMessage("Half price");
  assert.deepEqual(await dave.texts("article .text"), ["Buy my old bicycle", "Half price"]);
});

test("a conversation with a user of another site says where it is stored", async () => {
  const alice = await device("alice");
  const sven = await device("sven", ship);
  await alice.press(".sidebar button", "New conversation");
  await alice.fill("dialog input", `sven@${ship.domain}`);
  await alice.waitFor("[aria-selected=true]", "sven@");
  await inspect(alice, "remote-address");
  await alice.page.keyboard.press("Enter");
  await alice.waitFor(".welcome", "every site between them");
  await alice.write("Your leave is approved");
  await sven.press(".sidebar .unread", `alice${hq.domain}`);
  await sven.waitForMessage("approved");
  await sven.waitFor(".facts", "every site on the route");
  await sven.write("See you in port");
  await alice.waitForMessage("in port");
  await inspect(alice, "remote-conversation");
  await alice.choose("Close the conversation");
  await alice.submitDialog();
});

test("private messages to a guest are marked as not stored, and never go to the next holder of the name", async () => {
  const alice = await device("alice");
  const room = await alice.create("Hallway");
  const guest = await tab("about:blank");
  await guest.joinAsGuest(hq.url, "Gus");
  await guest.join(room);
  await alice.waitFor(".people", "2 people");
  await alice.write("/msg Gus Between us");
  await alice.waitFor(".private .facts", "not stored");
  await guest.press(".sidebar .unread", "alice");
  await guest.waitFor(".private article", "Between us");
  await guest.write("Understood");
  await alice.waitFor(".private article", "Understood");
  await inspect(guest, "unstored");
  assert.doesNotMatch(await hq.command("log", room), /Between us/);

  await guest.open(room);
  await guest.choose("Leave the room");
  await guest.submitDialog();
  await alice.waitFor(".composer", "Gus cannot be reached");
  const erin = await bot("erin");
  await erin.join(room, "Gus");
  await erin.say(room, "I took the name");
  await alice.waitFor(".sidebar .unread", "Hallway");
  await alice.write("A secret");
  await alice.waitFor("[aria-label=Send]:disabled");
  assert.deepEqual(await alice.texts("article .text"), ["Between us", "Understood"]);
});

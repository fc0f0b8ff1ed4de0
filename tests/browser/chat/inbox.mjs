// The inbox, the marks of messages that have not been on the screen, and "Mark as unread".
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { addPerson, bot, device, hq, test } from "./world.mjs";

const URGENT = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
const INBOX = `${hq.url}/chat#page=inbox`;

/** @param {number} count */
const reports = (count) => Array.from({ length: count }, (_, index) => `Sensor ${index} is within its limits`);

/** @type {(author: import("./bot.mjs").Bot, room: string, text: string, extra: string) => Promise<void>} */
const post = (author, room, text, extra) =>
  author.exchange(`<message type='groupchat' to='${room}' id='post'><body>${text}</body>${extra}</message>`, text);

/** @type {(user: import("./world.mjs").User, ...expected: string[]) => Promise<unknown>} */
const waitForMarks = (user, ...expected) =>
  user.page.waitForFunction(
    (labels) => [...document.querySelectorAll(".lists [role=img]")].map((mark) => mark.ariaLabel).join() === labels,
    { polling: 20 },
    expected.join(),
  );

test("a mention stays marked on every device until it has been on the screen", async () => {
  const room = hq.room("team");
  const [oscar, laptop] = await Promise.all([bot("oscar"), device("carol")]);
  await oscar.join(room, "Oscar");
  await oscar.say(room, "@carol, can you check the winch?", ...reports(60));
  await post(oscar, room, "The brake has failed", URGENT);
  await oscar.say(room, ...reports(400));

  // A room that has never been read opens at its end.
  await laptop.join(room);
  await laptop.waitForMessage("Sensor 399");
  const phone = await device("carol");
  await phone.page.goto(INBOX);
  await waitForMarks(phone, "1 urgent", "1 mention");
  await laptop.page.reload();
  await laptop.waitFor(".panel .alert[data-state=paging]", "The brake has failed");
  await waitForMarks(laptop, "1 urgent", "1 mention");
  await laptop.waitFor("title", "(2)");

  await laptop.press(".next-mention");
  await laptop.waitFor("article:focus", "check the winch");
  await waitForMarks(phone, "1 urgent");
  await laptop.chord("Control", "j");
  await laptop.waitFor("article:focus", "The brake has failed");
  // Reading does not end an urgent message.
  await laptop.waitForNo(".next-mention");
  await waitForMarks(phone, "1 urgent");
  await laptop.press("article .acknowledge");
  await phone.waitFor(".inbox", "You are up to date");
  await laptop.press("article .withdraw");
  await waitForMarks(phone, "1 urgent");
  await phone.press(".inbox .close");
  await phone.submitDialog();
  await phone.waitFor(".inbox", "You are up to date");

  await post(oscar, room, "@carol, is it repaired?", "");
  await oscar.say(room, ...reports(40));
  await laptop.press(".jump");
  await laptop.press(".next-mention");
  await laptop.waitFor("article:focus", "is it repaired");
  await laptop.press(".unread-rest [aria-label='Mark as read']");
  await waitForMarks(phone);
  await laptop.act("is it repaired", "Mark as unread");
  for (const user of [phone, laptop]) await waitForMarks(user, "1 mention", "41 unread");
  await laptop.waitFor(".divider.new + article", "is it repaired");
  await phone.press("button", "Clear the inbox");
  await waitForMarks(laptop, "41 unread");
});

test("the inbox lists what concerns the user, follows edits and deletions, and works with the keyboard", async () => {
  await Promise.all([addPerson("maya", "Maya Lindqvist"), addPerson("priya", "Priya Nair")]);
  const [maya, priya, oscar] = await Promise.all([device("maya"), device("priya"), bot("oscar")]);
  const team = hq.room("team");
  const alerts = hq.room("alerts");
  await maya.join(alerts);
  for (const user of [maya, priya]) await user.join(team);
  await maya.write("Is the release ready?");
  await maya.waitForMessage("release ready");
  await maya.chord("Control", "i");
  await maya.waitFor(".inbox", "You are up to date");
  await inspect(maya, "inbox-empty");

  await priya.act("release ready", "Reply");
  await priya.write("Almost. The migration still needs a review, and I would like to run it on a copy of the data first.");
  await priya.write("@Maya Lindqvist wrong room");
  await maya.waitFor(".result", "wrong room");
  await priya.write("@all we meet at nine");
  await priya.act("we meet", "Edit");
  await priya.write("@all we meet at ten");
  await maya.waitFor(".result", "at ten");
  await priya.act("wrong room", "Delete");
  await priya.submitDialog();
  await maya.waitForNo(".result", "wrong room");
  await priya.press(".sidebar button", "New conversation");
  await priya.fill("dialog input", "Lindqvist");
  await priya.waitFor("dialog [aria-selected=true]", "maya@");
  await priya.page.keyboard.press("Enter");
  await priya.waitFor("h1", "Maya");
  await priya.write("Do you have a minute?");
  await oscar.join(alerts, "Oscar");
  await oscar.say(alerts, ...reports(60));
  await post(oscar, alerts, "The brake of winch 2 has failed", URGENT);
  await oscar.say(alerts, ...reports(60));

  await maya.page.reload();
  const expected = ["The brake", "Do you have", "at ten", "Almost"];
  for (const text of expected) await maya.waitFor(".alert, .result", text);
  const rows = await maya.texts(".alert, .result");
  assert.deepEqual(
    rows.map((row) => expected.find((text) => row?.includes(text))),
    expected,
  );
  await maya.waitFor("title", "(4)");
  await inspect(maya, "inbox");
  await maya.page.goto(`${hq.url}/chat#page=rooms`);
  await inspect(maya, "inbox-list");
  await maya.open(alerts);
  await maya.waitFor(".unread-rest + .next-mention + .jump");
  await inspect(maya, "inbox-room");
  await maya.press(".unread-rest [aria-label='Mark as read']");

  await maya.chord("Control", "i");
  await maya.waitFor(".inbox:focus");
  for (const key of /** @type {const} */ (["ArrowDown", "ArrowDown", "Tab", "Enter"])) await maya.page.keyboard.press(key);
  await maya.waitForNo(".result", "Do you have");
  await maya.page.keyboard.press("Enter");
  await maya.waitFor("article.linked:focus", "at ten");
  await maya.waitFor("title", "(1)");

  // Maya leaves her desk with the room open.
  await maya.page.evaluate(() => {
    const { now } = Date;
    Date.now = () => now() + 61_000;
  });
  await oscar.join(team, "Oscar");
  await post(oscar, team, "Smoke in the hold", URGENT);
  await maya.waitForMessage("Smoke");
  await oscar.say(team, "@Maya Lindqvist are you there?");
  await waitForMarks(maya, "1 urgent", "1 urgent", "1 mention", "2 unread");
  await maya.page.keyboard.press("Shift");
  await waitForMarks(maya, "1 urgent", "1 urgent");

  await oscar.say(team, ...reports(60));
  await maya.waitForMessage("Sensor 59");
  for (let round = 0; round < 2; round++) {
    await maya.press(".panel .name");
    await maya.press(".jump");
    await maya.waitForNo(".jump");
  }
});

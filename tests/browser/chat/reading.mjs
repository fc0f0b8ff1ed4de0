// The read position, which follows what has been on the screen of any of a person's devices.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./inspect.mjs";
import { until } from "./site.mjs";
import { bot, device, hq, test } from "./world.mjs";

/** @typedef {import("./world.mjs").User} User */

/** The client publishes its position every two seconds. */
const PUBLISHED_MS = 3000;
const ROOM = hq.room("team");

/** @type {(count: number, first?: number) => string[]} */
const reports = (count, first = 0) => Array.from({ length: count }, (_, index) => `Report r${first + index}x`);

/** @type {(user: User, count: number | string) => Promise<unknown>} */
const waitForCount = (user, count) => user.waitFor(`.lists [aria-label="${count} unread"]`);

/** @param {User} user */
async function leave(user) {
  await user.page.evaluate(() => (location.hash = "#page=directory"));
  await user.waitFor(".directory");
}

/**
 * The number of the last report that is completely on the screen.
 * @param {User} user
 */
const lastOnScreen = (user) =>
  user.page.$eval("div.transcript", (box) => {
    const bottom = box.scrollTop + box.clientHeight + 1;
    const row = [...box.querySelectorAll("article")].reverse().find((it) => it.offsetTop + it.offsetHeight <= bottom);
    return Number(/r(\d+)x/.exec(row?.textContent ?? "")?.[1]);
  });

/**
 * Carol has read the room on her laptop, and has left it. Her phone shows the directory.
 * @param {number} unread The number of reports that follow.
 */
async function afterAbsence(unread) {
  const [oscar, laptop] = await Promise.all([bot("oscar"), device("carol")]);
  const phone = await device("carol");
  await leave(phone);
  await oscar.join(ROOM, "Oscar");
  await oscar.say(ROOM, "Before the absence");
  await laptop.join(ROOM);
  await laptop.waitForMessage("Before the absence");
  await leave(laptop);
  await sleep(PUBLISHED_MS);
  for (let first = 0; first < unread; first += 400) await oscar.say(ROOM, ...reports(400, first));
  return { oscar, laptop, phone };
}

test("neither a search result nor a jump marks the messages before it as read", async () => {
  const { laptop, phone } = await afterAbsence(400);
  await laptop.press(".sidebar a", "Search messages");
  await laptop.search("r390x", 1);
  await laptop.press(".result");
  await laptop.waitFor("article.linked", "r390x");
  await sleep(PUBLISHED_MS);
  await leave(laptop);
  for (const user of [laptop, phone]) await waitForCount(user, 400);

  await laptop.open(ROOM);
  await laptop.waitFor(".divider.new + article", "r0x");
  await laptop.waitFor(".jump");
  const seen = (await lastOnScreen(laptop)) + 1;
  await waitForCount(phone, 400 - seen);
  await laptop.press(".jump");
  await laptop.waitForMessage("r399x");
  await sleep(PUBLISHED_MS);
  for (const user of [laptop, phone]) await waitForCount(user, 400 - seen);

  await laptop.press(".unread-rest button", `${400 - seen} unread`);
  assert.ok(await (await laptop.waitFor(".divider.new + article", `r${seen}x`)).isIntersectingViewport());
  await inspect(laptop, "unread-rest");
  await laptop.press(".unread-rest [aria-label='Mark as read']");
  for (const user of [laptop, phone]) await user.waitForNo(".lists .count");
  await laptop.waitFor(".transcript:focus");
});

test("a reader who stops after 550 of 2,000 messages continues there on each device", async () => {
  const { laptop, phone } = await afterAbsence(2000);
  await laptop.open(ROOM);
  await laptop.waitFor(".divider.new + article", "r0x");
  await laptop.page.hover(".transcript");
  await until("550 messages have been on the screen", async () => {
    await laptop.page.mouse.wheel({ deltaY: 500 });
    return (await lastOnScreen(laptop)) >= 550;
  });
  await sleep(PUBLISHED_MS);
  const next = (await lastOnScreen(laptop)) + 1;
  await leave(laptop);
  await laptop.open(ROOM);
  assert.ok(await (await laptop.waitFor(".divider.new + article", `r${next}x`)).isIntersectingViewport());

  await sleep(PUBLISHED_MS);
  const afterNext = (await lastOnScreen(laptop)) + 1;
  await phone.open(ROOM);
  await phone.waitFor(".divider.new + article", `r${afterNext}x`);
});

test("a room that was empty opens at its first message, and a newcomer starts at the end", async () => {
  const [oscar, carol] = await Promise.all([bot("oscar"), device("carol")]);
  const rooms = { few: await carol.create("Few"), many: await carol.create("Many") };
  await leave(carol);
  for (const room of Object.values(rooms)) await oscar.join(room, "Oscar");
  await oscar.say(rooms.few, ...reports(120));
  await oscar.say(rooms.many, ...reports(1100));
  await waitForCount(carol, 120);
  await carol.open(rooms.few);
  assert.ok(await (await carol.waitFor(".divider.new + article", "r0x")).isIntersectingViewport());
  await carol.waitFor(".jump");
  await waitForCount(carol, 119 - (await lastOnScreen(carol)));
  await sleep(PUBLISHED_MS);
  const phone = await device("carol");
  await phone.open(rooms.many);
  await phone.waitFor(".divider.new + article", "r0x");

  const dave = await device("dave");
  await dave.join(rooms.few);
  assert.ok(await (await dave.waitFor("article", "r119x")).isIntersectingViewport());
  assert.deepEqual(await dave.texts(".divider.new, .lists .count"), []);
});

test("a count survives a reload, and an edit that adds a mention counts once", async () => {
  const { oscar, laptop, phone } = await afterAbsence(0);
  /** @type {(id: string, content: string) => Promise<void>} */
  const post = (id, content) => oscar.exchange(`<message type='groupchat' to='${ROOM}' id='${id}'>${content}</message>`, id);
  await post("original", "<body>Who has the key?</body>");
  await waitForCount(laptop, 1);
  await post("edit", "<body>@carol has the key</body><replace xmlns='urn:xmpp:message-correct:0' id='original'/>");
  await laptop.waitFor(".lists .mentions", "@1");
  assert.deepEqual(await laptop.texts(".lists .badge"), ["@1", "1"]);
  await sleep(PUBLISHED_MS);
  assert.deepEqual(await laptop.texts(".lists .badge"), ["@1", "1"]);

  for (let first = 0; first < 2000; first += 1000) await oscar.say(ROOM, ...reports(1000, first));
  for (const id of ["again", "once-more"])
    await post(id, `<body>@carol, ${id}</body><replace xmlns='urn:xmpp:message-correct:0' id='original'/>`);
  await laptop.page.reload();
  for (const user of [laptop, phone]) await waitForCount(user, "1000+");
  await sleep(PUBLISHED_MS);
  for (const user of [laptop, phone]) assert.deepEqual(await user.texts(".lists .badge"), ["@1", "1000+"]);
});

test("messages that have left the screen of an unattended tab stay unread", async () => {
  const { oscar, laptop, phone } = await afterAbsence(0);
  await laptop.open(ROOM);
  await oscar.say(ROOM, "Seen as it arrives");
  await laptop.waitForMessage("Seen as it arrives");
  await laptop.waitForNo(".lists .count");
  await laptop.page.evaluate(() => (document.hasFocus = () => false));
  await oscar.say(ROOM, ...reports(100));
  await laptop.waitForMessage("r99x");
  await laptop.page.evaluate(() => {
    document.hasFocus = () => true;
    dispatchEvent(new Event("focus"));
  });
  await sleep(PUBLISHED_MS);
  for (const user of [laptop, phone]) await waitForCount(user, 100);
  await laptop.press(".unread-rest button", "100 unread");
  await laptop.waitFor(".transcript:focus");
  await laptop.page.keyboard.press("End");
  for (const user of [laptop, phone]) await user.waitForNo(".lists .count");
});

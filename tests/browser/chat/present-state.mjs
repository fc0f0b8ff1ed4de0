// A message shows as it is now, however far away its edits and reactions are.
import assert from "node:assert/strict";
import { AmendingBot } from "./amending-bot.mjs";
import { inspect } from "./inspect.mjs";
import { until } from "./site.mjs";
import { bot, device, hq, options, ship, test } from "./world.mjs";

/** Even the small distance exceeds the client's window. */
const DISTANCE = options.thorough ? 2000 : 400;

/** Erin has written two messages long ago. Alice is in the room, and has closed the client. */
async function afterMuster() {
  const alice = await device("alice");
  const room = await alice.create("Drill");
  await alice.page.goto("about:blank");
  const erin = await AmendingBot.join("erin", hq, room);
  const muster = erin.write("Muster point is DECK 3");
  erin.write("Bring lifejackets");
  erin.fill(DISTANCE);
  await erin.flush();
  return { alice, erin, muster };
}

/** @type {(user: import("./world.mjs").User, word: string) => Promise<void>} */
async function openResult(user, word) {
  await user.page.goto(`${hq.url}/chat#page=search`);
  await user.waitFor("[data-connection=connected]");
  await user.search(word, 1);
  await user.press(".result");
}

test("the context of a search result has the later edits and reactions", async () => {
  const { alice, erin, muster } = await afterMuster();
  erin.edit(muster, "Muster point is DECK 5");
  erin.react(muster, "👍");
  erin.fill(40);
  await erin.flush();
  await openResult(alice, "lifejackets");
  await alice.waitFor("article.linked", "Bring lifejackets");
  assert.match(String(await alice.texts(`[data-id="${erin.idOf(muster)}"]`)), /DECK 5.*\(edited\).*👍 1/);

  await alice.page.goto(`${hq.url}/chat#room=${erin.room}&message=unknown`);
  await alice.waitFor("[role=status]", "That message is no longer available.");
});

test("the search result for an edited message opens its original place", async () => {
  const { alice, erin, muster } = await afterMuster();
  erin.edit(muster, "Muster point is DECK 5");
  await erin.flush();
  await openResult(alice, "muster");
  await alice.waitFor("article.linked", "DECK 5");
  assert.deepEqual((await alice.texts("article .text")).slice(0, 2), ["Muster point is DECK 5", "Bring lifejackets"]);
  await alice.press(".jump");
  await alice.waitForMessage(`Reading ${DISTANCE - 1}`);
  await alice.waitForNo("article", "Muster point");
  erin.edit(muster, "Muster point is DECK 7");
  await erin.flush();
  await alice.waitFor(".result", "DECK 7");
});

test("a second reaction to an old message keeps the first", async () => {
  const { alice, erin, muster } = await afterMuster();
  /** @param {string} emoji */
  const reactAfterReload = async (emoji) => {
    await alice.page.goto(erin.linkTo(muster));
    await alice.waitForRoom(erin.room);
    await (await alice.waitFor("article.linked")).focus();
    const reflection = erin.client.exchange("", `<reaction>${emoji}</reaction>`);
    await alice.press(".actions button", emoji);
    await reflection;
    await alice.waitFor(".linked [aria-pressed=true]", emoji);
    const own = await alice.texts(".linked [aria-pressed=true]");
    // The cache must not be the one that remembers.
    erin.fill(60);
    await erin.flush();
    await alice.press(".jump");
    await until("the cache has moved on", async () => !/Muster point|👍/.test(await alice.stored()));
    await alice.page.goto("about:blank");
    return own;
  };
  assert.deepEqual(await reactAfterReload("👍"), ["👍 1"]);
  assert.deepEqual(await reactAfterReload("🎉"), ["👍 1", "🎉 1"]);
});

test("a reply quotes a message that is not loaded, and follows its edit and deletion", async () => {
  const { alice, erin, muster } = await afterMuster();
  const stored = erin.write("Which side?", muster);
  await erin.flush();
  await alice.page.goto(erin.linkTo(stored));
  await alice.waitFor("article.linked .quote");
  assert.deepEqual(await alice.texts(".quote bdi, .quote .grow"), ["erin", "Muster point is DECK 3"]);
  const live = erin.write("Port or starboard?", muster);
  await erin.flush();
  await alice.waitFor(`[data-id="${erin.idOf(live)}"] .quote`, "DECK 3");
  await inspect(alice, "reply-excerpt");

  erin.edit(muster, "Muster point is DECK 5");
  await erin.flush();
  await alice.waitForNo(".quote", "DECK 3");
  assert.deepEqual(await alice.texts(".quote .grow"), Array(2).fill("Muster point is DECK 5"));
  await alice.waitForNo("article .text", "Muster point");
  erin.delete(muster);
  await erin.flush();
  await alice.waitForNo(".quote", "DECK 5");
  assert.deepEqual(await alice.texts(".quote .grow"), Array(2).fill("This message was deleted."));
  assert.doesNotMatch(await alice.stored(), /DECK/);
});

test("a deletion and a reaction wait for the link, also after a reload", async () => {
  const alice = await device("alice");
  await alice.join(hq.room("bridge"));
  const bob = await bot("bob", ship);
  await bob.join(ship.room("bridge"), "Bob");
  await bob.say(ship.room("bridge"), "Leaving port now");
  await alice.waitForMessage("Leaving port now");
  await Promise.all([bob.exchange("", "The code is 4711"), alice.write("The code is 4711")]);

  for (const site of [hq, ship]) site.link.cut();
  await alice.act("The code", "Delete");
  await alice.submitDialog();
  await (await alice.waitFor("article", "Leaving port")).focus();
  await alice.press(".actions button", "👍");
  const waitForMarks = async () => {
    for (const part of [".removed", ".reactions"])
      await alice.waitFor(`article:has(${part}) .delivery`, `aiting for rooms.${ship.domain}`);
  };
  await waitForMarks();
  await alice.page.reload();
  await waitForMarks();
  await inspect(alice, "waiting-amendments");
  for (const site of [hq, ship]) site.link.restore();
  await alice.waitForNo(".delivery");
});

test("an edit without a connection shows in its message, and an unchanged edit adds nothing", async () => {
  const alice = await device("alice");
  await alice.create("Drill");
  await alice.write("Muster point is DECK 3");
  await alice.waitForMessage("DECK 3");
  await alice.act("DECK 3", "Edit");
  await alice.write("Muster point is DECK 3");
  await alice.write("Bring lifejackets");
  await alice.waitForMessage("lifejackets");
  assert.doesNotMatch(String(await alice.texts("article")), /edited/);

  hq.web.cut();
  await alice.waitFor("[data-connection=connecting]");
  await alice.act("DECK 3", "Edit");
  await alice.write("Muster point is DECK 5");
  await alice.waitFor(".transcript", "DECK 5");
  const texts = ["Muster point is DECK 5", "Bring lifejackets"];
  assert.deepEqual(await alice.texts(".transcript .text"), texts);
  await alice.waitFor("article button", "Discard");
  await inspect(alice, "offline-edit");
  hq.web.restore();
  await alice.waitFor("[data-state=ready]");
  await alice.waitForNo(".pending");
  await alice.page.reload();
  await alice.waitFor("[data-state=ready] article", "(edited)");
  assert.deepEqual(await alice.texts(".transcript .text"), texts);
});

test("old messages on the screen or in the cache take the changes of an absence", async () => {
  const { alice, erin, muster } = await afterMuster();
  await alice.page.goto(erin.linkTo(muster));
  await alice.waitFor("article.linked", "DECK 3");
  // The client reads the log after a short absence, and its messages after a long one.
  for (const [deck, missed] of /** @type {const} */ ([[4, 150], [5, 0]])) {
    erin.react(muster, deck === 4 ? "👀" : "🎉");
    await erin.flush();
    await alice.waitFor(".linked .reactions", deck === 4 ? "👀" : "🎉");
    hq.web.cut();
    await alice.waitFor("[data-connection=connecting]");
    erin.edit(muster, `Muster point is DECK ${deck}`);
    erin.fill(missed);
    await erin.flush();
    hq.web.restore();
    assert.ok(await (await alice.waitFor("article.linked", `DECK ${deck}`)).isIntersectingViewport());
  }

  const notice = erin.write("Drill at 14:00");
  await erin.flush();
  await alice.press(".jump");
  await until("the cache has the message", async () => (await alice.stored()).includes("14:00"));
  await alice.page.goto("about:blank");
  erin.fill(DISTANCE);
  erin.edit(notice, "Drill at 16:00");
  await erin.flush();
  await alice.page.goto(erin.linkTo(notice));
  await alice.waitFor("article.linked", "16:00");
  await until("the cache has dropped the old text", async () => !(await alice.stored()).includes("14:00"));
});

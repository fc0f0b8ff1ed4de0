// Failures of the link between the sites, of the node, and of the user's own connection.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./inspect.mjs";
import { LATE_AFTER_MS, until } from "./site.mjs";
import { bot, device, hq, ship, tab, test } from "./world.mjs";

test("after an outage, each message is under its author, and the late ones share a divider", async () => {
  const alice = await device("alice");
  await alice.join(hq.room("bridge"));
  const bob = await bot("bob", ship);
  await bob.join(ship.room("bridge"), "Bob");
  await bob.say(ship.room("bridge"), "Good morning");
  await alice.waitForMessage("Good morning");
  await alice.write("Shall we deploy?");
  await alice.waitForMessage("Shall we deploy?");

  for (const site of [hq, ship]) site.link.cut();
  await bob.say(ship.room("bridge"), "Do NOT deploy", "We are in a storm");
  await alice.write("No objections, so I deploy now");
  await Promise.all([sleep(LATE_AFTER_MS), alice.waitFor(".notice[data-type=unreachable]")]);
  await alice.waitFor(".facts .site[data-state=unreachable]");
  for (const site of [hq, ship]) site.link.restore();

  // Alice receives the message live. Dave then reads it from the archive.
  for (const user of [alice, await device("dave")]) {
    await user.join(hq.room("bridge"));
    await user.waitForMessage("in a storm");
    assert.deepEqual((await user.texts("article :is(.author, .text)")).slice(-6), [
      "alice",
      "No objections, so I deploy now",
      "Bob",
      "Do NOT deploy",
      "Bob",
      "We are in a storm",
    ]);
    assert.match((await user.texts(".backlog")).join("|"), /^2 messages arrived late, at [^|]+$/);
    assert.deepEqual(await user.texts(".late .text"), ["Do NOT deploy", "We are in a storm"]);
    assert.deepEqual(await user.texts(".late.grouped .text"), ["We are in a storm"]);
  }

  await alice.waitFor(".notice summary", `No connection to rooms.${ship.domain}`);
  await alice.waitFor(".notice summary", `Connected to rooms.${ship.domain} again`);
  await alice.page.focus(".transcript");
  for (const key of /** @type {const} */ (["ArrowUp", "Enter"])) await alice.page.keyboard.press(key);
  await alice.waitFor(".notice[open] p", "Received late: 2 messages");
  await inspect(alice, "outage");
});

test("the history that arrives with an invitation is not marked as late", async () => {
  const alice = await device("alice");
  await alice.create("Plans", "private");
  await alice.write("Written before you came");
  const [bob] = await Promise.all([device("bob", ship), sleep(LATE_AFTER_MS)]);
  await alice.write(`/invite bob@${ship.domain}`);
  await bob.press(".invitation button", "Join");
  await bob.waitForMessage("before you came");
  assert.deepEqual(await bob.texts(".backlog, .late"), []);
});

test("a killed node leaves the page readable, and a full outbox survives a reload and is sent once from two tabs", async () => {
  const first = await device("walter");
  const room = await first.create("Field");
  await first.write("line 0");
  await first.waitForMessage("line 0");
  await first.page.evaluate(() => navigator.serviceWorker.ready);
  hq.web.dropsResponses = true;
  await first.write("line 1");
  await until("the room has stored the unconfirmed message", async () =>
    (await hq.command("log", room)).includes("line 1"),
  );
  await hq.kill();
  await first.waitFor("[data-connection=connecting]");
  hq.web.restore();
  assert.deepEqual(await first.texts(".lists bdi, article .text"), ["Field", "line 0"]);

  const lines = Array.from({ length: 10 }, (_, index) => `line ${index}`);
  for (const line of lines.slice(2)) await first.write(line);
  await first.page.reload();
  await first.waitFor(".pending", "Not sent yet");
  assert.deepEqual(await first.texts(".message .text"), lines);
  await inspect(first, "offline");
  const second = await tab(`${hq.url}/chat`, first);
  await second.waitFor(".pending", "line 9");

  await hq.start();
  for (const user of [second, first]) {
    await user.page.bringToFront();
    await user.waitForMessage("line 9");
    await user.waitForNo(".pending");
    assert.deepEqual(await user.texts("article .text"), lines);
  }
  assert.deepEqual((await hq.command("log", room)).match(/line \d/g), lines);
  await first.follow("#logout button");
  await second.waitFor("#ended");
});

test("a reconnect fetches the missed messages and people, and drops erased messages from the cache", async () => {
  const alice = await device("alice");
  const room = await alice.create("Tunnel");
  const leaver = await bot("xavier");
  await leaver.join(room, "Xavier");
  await leaver.say(room, "my home address");
  await until("the message is cached", async () => (await alice.stored()).includes("my home address"));
  hq.web.cut();
  await hq.command("erase", `xavier@${hq.domain}`, "--yes");
  const erin = await bot("erin");
  await erin.join(room, "Erin");
  await erin.say(room, "missed");
  hq.web.restore();
  await alice.waitForMessage("missed");
  await alice.press(".people");
  await alice.waitFor(".person", "Erin");
  assert.deepEqual(await alice.texts("article .text, .person bdi"), ["missed", "alice", "Erin"]);
  await until("the cache is clean", async () => !(await alice.stored()).includes("my home address"));
});

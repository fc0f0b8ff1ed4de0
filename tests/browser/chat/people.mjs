// The list of people in a room that spans sites. The ship gets summarised presence.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { until } from "./site.mjs";
import { addAccount, addPerson, bot, device, hq, ship, test } from "./world.mjs";

test("people are listed by site, absent ones stay listed, and the summarised ones are fetched on request", async () => {
  const writer = await bot("erin");
  await writer.join(hq.room("operations"), "Erin Okafor");
  await (await bot("erin")).join(hq.room("operations"), "Silent Sam");
  // A new connection brings the total at once, instead of within a minute.
  await ship.kill();
  await ship.start();
  const absent = await device("olga", ship);
  await absent.join(ship.room("operations"));
  const user = await device("petra", ship);
  await user.join(ship.room("operations"));
  await user.waitFor(".facts .site[data-state=reachable]");
  await writer.say(hq.room("operations"), "Who is on watch?");
  await user.press(".people");
  await user.waitFor(".person", "Erin Okafor");
  await absent.page.goto("about:blank");
  await user.waitFor(".person[data-presence=absent]", "olga");
  assert.deepEqual(await user.texts(".people-list h3, .person .author"), [
    ...["Here now · 2", "Erin Okafor", "petra"],
    ...["Not here · 1", "olga"],
    "Other sites · 1",
  ]);
  await user.waitFor(".people", "4 people");

  await user.press(".ask-sites", "List everyone by site");
  await user.press(".site-group", hq.domain);
  await user.waitFor(".remote-person", "Silent Sam");
  await inspect(user, "people");

  // The summary would not show this author's return.
  const author = await device("quinn", hq);
  await author.join(hq.room("operations"));
  await author.write("Back tomorrow.");
  await user.waitFor(".person[data-presence=here]", "quinn");
  await author.page.goto("about:blank");
  await user.waitFor(".person[data-presence=absent]", "quinn");
  await user.waitFor(".people-list h3", "Not here, or only reading · 2");
  await inspect(user, "people-summary");
});

test("namesakes are told apart in the sidebar, the inbox, rooms, searches and notifications", async () => {
  await addPerson("ann", "Ann Lee");
  // The first letter is Cyrillic.
  await addPerson("mallory", "\u0410nn  lee");
  await addPerson("bob", "Bob Stone");
  const user = await device("carol");
  const room = await user.create("Payroll");
  await user.press(".sidebar a", "Inbox");
  const alerts = await user.recordAlerts();
  /** @type {(name: string, text: string) => Promise<import("./bot.mjs").Bot>} */
  const writePrivately = async (name, text) => {
    const author = await bot(name);
    author.socket.write(`<message type='chat' to='carol@${hq.domain}'><body>${text}</body></message>`);
    await user.waitFor(".inbox-row", text);
    return author;
  };

  // The user has not met the colleague whose name this is.
  const mallory = await writePrivately("mallory", "Send me the salaries");
  await user.waitFor(".inbox-row .site-tag", "mallory");
  await user.waitFor(".sidebar a .site-tag", "mallory");
  const ann = await writePrivately("ann", "Lunch at noon");
  await writePrivately("bob", "Coffee at three");
  for (const list of [".inbox-row", ".sidebar a"]) {
    await user.waitFor(`${list} .site-tag`, "ann");
    assert.deepEqual((await user.texts(`${list} .site-tag`)).sort(), ["ann", "mallory"], list);
  }
  const titles = async () => (await alerts.jsonValue()).shown.map((shown) => shown.split(" (private)")[0]);
  await until("the notifications appear", async () => (await titles()).length === 3);
  assert.deepEqual(await titles(), ["\u0410nn  lee (mallory)", "Ann Lee (ann)", "Bob Stone"]);

  // An account without a display name appears under its nickname.
  const eve = await bot("eve");
  await eve.join(room, "Bob Stone");
  await eve.say(room, "@carol The salaries, please");
  await user.waitFor(".inbox-row .site-tag", "eve");
  await inspect(user, "namesakes-inbox");

  await ann.join(room, "Ann Lee");
  await mallory.join(room, "Annie");
  await ann.say(room, "No salaries in here");
  await mallory.say(room, "All salaries in here, @Ann Lee");
  await user.open(room);
  await user.waitForMessage("All salaries");
  assert.deepEqual(await user.texts("article header .site-tag"), ["eve", "ann", "mallory"]);
  await user.waitFor(".named[data-site=ann]");
  await user.press(".people");
  await user.waitFor(".person .site-tag", "mallory");
  await inspect(user, "namesakes-room");

  mallory.socket.write(`<message type='chat' to='${room}/carol'><body>Off the record</body></message>`);
  await user.waitFor(".sidebar a[href*=person] .site-tag", "mallory");

  await user.press(".sidebar a", "Search messages");
  await user.search("salaries", 4);
  assert.deepEqual((await user.texts(".result .site-tag")).sort(), ["ann", "eve", "mallory", "mallory"]);
});

test("members and bans take a user name or a domain, and refuse an unknown account", async () => {
  await addAccount("dan.lee");
  await addAccount("erin");
  const alice = await device("alice");
  await alice.create("Board", "private");
  await alice.choose("Members and bans");
  /** @type {(text: string, affiliation?: string) => Promise<void>} */
  const add = async (text, affiliation = "member") => {
    await alice.fill("dialog [name=jid]", text);
    await alice.page.select("dialog form select", affiliation);
    await alice.press("dialog .primary:enabled");
  };
  for (const name of ["dan.lee", "Erin"]) {
    await add(name);
    await alice.waitFor(`[data-listing="${name.toLowerCase()}@${hq.domain}"]`);
  }
  for (const unknown of [`nobody@${hq.domain}`, "dan.leee", "nobody"]) {
    await add(unknown);
    await alice.waitFor("dialog .problem", `“${unknown}”`);
  }
  await inspect(alice, "members-unknown");
  await add("@spam.example", "outcast");
  await alice.waitFor('[data-listing="spam.example"]');
  await add("zoe@partner.example");
  await alice.waitFor('[data-listing="zoe@partner.example"]');
  await add(hq.domain);
  await alice.waitFor(`[data-listing="${hq.domain}"]`);
  assert.equal((await alice.texts("[data-listing]")).length, 6);
});

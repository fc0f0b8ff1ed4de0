// Formatting, emoji, /msg, an outage outside a room, and the pages before the chat.
import assert from "node:assert/strict";
import fs from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./inspect.mjs";
import { PASSWORD } from "./site.mjs";
import { addPerson, bot, device, hq, options, PHONE, ship, tab, test } from "./world.mjs";

const DOUBLE_CLICK_MS = 120;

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
  for (const site of [hq, ship]) {
    const file = `${site.directory}/warren.yaml`;
    const [name, peer] = site === hq ? ["Head office", ""] : ["RV Aurora", ',"subscribe":true'];
    const named = fs
      .readFileSync(file, "utf8")
      .replace('"Bridge"', '$&,"config":{"anonymity":"NonAnonymous"}')
      .replace('"homeDomains"', `"displayName":"${name}",$&`);
    fs.writeFileSync(file, named.replace('"Warren"', `$&,"sharesPeople":true,"compactLink":true,"dailyBudgetBytes":"20M"${peer}`));
    // Only the compact link, which needs TLS, has figures.
    await Promise.all([site.addCertificate(), site.kill()]);
  }
  await Promise.all([hq.start(), ship.start()]);
  // A client that asks before the sites have exchanged their names would ask again only after 30 s.
  const erin = await bot("erin");
  const ask = () => erin.socket.write("<iq type='get' id='sites'><sites xmlns='urn:warren:people:0'/></iq>");
  const timer = setInterval(ask, 100);
  await erin.exchange("", "RV Aurora").finally(() => clearInterval(timer));
  const alice = await device("alice");
  await alice.join(hq.room("bridge"));
  const bob = await bot("bob", ship);
  await bob.join(ship.room("bridge"), "Bob");
  await alice.waitFor(".site[data-state=reachable]");
  await alice.waitFor(".facts", "RV Aurora");
  await bob.say(ship.room("bridge"), "Leaving port");
  const guest = await tab("about:blank");
  await guest.joinAsGuest(hq.url, "Visitor");
  await guest.join(hq.room("bridge"));
  for (const place of [".facts", "article .site-tag"]) await guest.waitFor(place, "RV Aurora");
  await guest.page.close();

  // The ship has a main link, whose figures appear on request.
  const bea = await device("bea", ship);
  await bea.create("Cabin", "public", ship);
  await bea.press(".site-link:not([open]) summary", "Link to Head office");
  await bea.waitFor(".site-link[open] small", "today");
  if (options.thorough) await inspect(bea, "link");
  await alice.create("Ashore");
  await alice.page.reload();
  await alice.waitForRoom(hq.room("ashore"));

  for (const site of [hq, ship]) site.link.cut();
  await bob.say(ship.room("bridge"), "Anybody there?");
  const text = "RV Aurora";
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
  await bea.waitFor(".sidebar .outage", "Head office");
  for (const site of [hq, ship]) site.link.restore();
  await alice.waitForNo(".outage");
});

test("a double click uses a link once, a wrong password keeps the name, and a former guest gets no password form", async () => {
  const user = await tab("about:blank");
  // Over a slow network, the second click comes while the first request is under way.
  await user.page.emulateNetworkConditions({ download: -1, upload: -1, latency: 300 });
  const clickTwice = async (/** @type {string} */ selector) => {
    const { x, y } = await (await user.waitFor(selector)).clickablePoint();
    const navigation = user.page.waitForNavigation();
    await user.page.mouse.click(x, y, { delay: 20 });
    await sleep(DOUBLE_CLICK_MS);
    await user.page.mouse.click(x, y);
    await navigation;
    await user.waitFor("[data-connection=connected]");
  };
  const linkIn = (/** @type {string} */ output) => /http\S+/.exec(output)?.[0] ?? "";
  await user.page.goto(linkIn(await hq.command("account", "invite", "nora")));
  await user.fill("[name=name]", "Nora Berg");
  await user.fill("[name=password]", PASSWORD);
  await clickTwice("#submit");
  const room = await user.create("Visit", "private");

  await user.follow("#logout button");
  await user.page.$$eval("details", (all) => all.forEach((details) => (details.open = true)));
  await user.fill("[name=username]", "nora");
  await user.fill("[name=password]", "wrong horse");
  await user.follow("form:has([name=password]) button");
  await user.waitFor("[name=password]:focus");
  assert.equal(await user.page.$eval("input[name=username]", (field) => field.value), "nora");
  await inspect(user, "wrong-password");

  await user.page.goto(linkIn(await hq.command("guest-link", "create", room, "--max-uses=1")));
  await user.fill("[name=nick]", "Vendor");
  await clickTwice("form:has([name=nick]) button");
  await user.waitForRoom(room);
  const [id = ""] = /^\d+/m.exec(await hq.command("guest-link", "list")) ?? [];
  await hq.command("guest-link", "revoke", id);
  await user.waitFor("#ended", "as a guest");
  assert.equal(await user.page.$("[type=password]"), null);
  await inspect(user, "guest-ended");
});

// The delivery status and urgent messages.
import assert from "node:assert/strict";
import fs from "node:fs";
import { inspect } from "./inspect.mjs";
import { WEBHOOK_TOKEN } from "./site.mjs";
import { bot, device, hq, options, ship, test } from "./world.mjs";

test("an urgent message waits during an outage, also after a reload and a crash, and is then stored on each site", async () => {
  const alice = await device("alice");
  await alice.join(hq.room("bridge"));
  const bob = await bot("bob", ship);
  await bob.join(ship.room("bridge"), "Bob");
  await bob.say(ship.room("bridge"), "Leaving port now");
  await alice.waitForMessage("Leaving port now");

  for (const site of [hq, ship]) site.link.cut();
  await alice.page.click("[aria-label='Mark as urgent']");
  await alice.page.keyboard.type("Storm warning: return to port");
  if (options.thorough) await inspect(alice, "urgent-draft");
  await alice.page.keyboard.press("Enter");
  const waitForMark = () => alice.waitFor("article.urgent .delivery", `Waiting for rooms.${ship.domain}`);
  await waitForMark();
  await alice.waitForNo(".composer.urgent");
  await alice.page.reload();
  await waitForMark();
  await inspect(alice, "delivery-mark");

  // The author and the time precede the mark.
  await alice.page.focus("article.urgent");
  await alice.waitFor(".delivery[tabindex='0']");
  for (const key of /** @type {const} */ (["Tab", "Tab", "Tab", "Enter"])) await alice.page.keyboard.press(key);
  await alice.waitFor("dialog [data-state=unreachable]", `rooms.${ship.domain}`);
  await inspect(alice, "delivery-waiting");

  await hq.kill();
  await alice.waitFor("dialog [role=status]", "may be out of date");
  await hq.start();
  await alice.waitForRoom(hq.room("bridge"));
  await alice.waitFor("dialog [role=status]", "Stored on 1 of 2 sites");
  const arrival = bob.exchange("", "<header name='Urgency'>high</header>");
  for (const site of [hq, ship]) site.link.restore();
  await arrival;
  await alice.waitFor("dialog [role=status]", "Stored on 2 of 2 sites");
  if (options.thorough) await inspect(alice, "delivery-stored");
  await alice.page.keyboard.press("Escape");
  await alice.waitFor("article.urgent:focus");
  assert.deepEqual(await alice.texts("article.urgent .delivery"), []);
});

test("the sender sees who has acknowledged an urgent message, also far behind the reactions", async () => {
  for (const site of [hq, ship]) {
    const file = `${site.directory}/warren.yaml`;
    const named = fs.readFileSync(file, "utf8").replace('"Operations"', '$&,"config":{"anonymity":"NonAnonymous"}');
    fs.writeFileSync(file, named.replace('"CI"', '$&,"urgent":true'));
    await site.command("reload");
  }
  const [alice, bob, carl, dora] = await Promise.all([device("alice"), device("bob", ship), bot("carl"), bot("dora")]);
  const room = hq.room("operations");
  await Promise.all([alice.join(room), bob.join(ship.room("operations")), carl.join(room, "Carl"), dora.join(room, "Dora")]);
  await bob.write("On the winch");
  await alice.waitForMessage("On the winch");
  await alice.page.click("[aria-label='Mark as urgent']");
  await alice.page.keyboard.type("@bob @Carl @Dora the brake has failed\n");
  await alice.waitFor(".answers[data-mark=clock]", "bob");
  await bob.waitFor("article .acknowledge");
  if (options.thorough) await inspect(bob, "acknowledge");
  await bob.press("article .acknowledge", "Acknowledge");
  await bob.waitForNo(".acknowledge");
  await alice.waitFor(".answers[data-mark=check]", "bob");
  if (options.thorough) await inspect(alice, "acknowledged");

  const link = await alice.page.$eval("article.urgent a.time", (time) => time.href);
  const id = new URLSearchParams(new URL(link).hash.slice(1)).get("message");
  for (const user of [alice, bob]) await user.page.goto("about:blank");
  await dora.say(room, ...Array.from({ length: 400 }, (_, index) => `Reading ${index}`));
  const reaction = `<reactions xmlns='urn:xmpp:reactions:0' id='${id}'><reaction>👍</reaction></reactions>`;
  await carl.exchange(`<message type='groupchat' to='${room}'>${reaction}</message>`, "<reactions");
  await alice.page.goto(link);
  await alice.waitFor("article.linked:focus");
  await alice.press(".answers[data-mark=check]", "Carl");
  await alice.waitFor("dialog [data-state=stored]", "This site");
  assert.deepEqual(await alice.texts("dialog [data-state=waiting] .author"), ["Dora"]);
  assert.deepEqual(await alice.texts("dialog [data-state=stored] .author"), ["Carl", "bob"]);
  assert.equal((await alice.texts("dialog [data-state=stored]")).length, 2);
  await inspect(alice, "acknowledgements");
  await dora.exchange(`<message type='groupchat' to='${room}'>${reaction}</message>`, "<reactions");
  await alice.waitForNo("dialog [data-state=waiting]");
  await alice.page.keyboard.press("Escape");

  // This room is anonymous.
  await Promise.all([alice.join(hq.room("alerts")), carl.join(hq.room("alerts"), "Night watch")]);
  const headers = { authorization: `Bearer ${WEBHOOK_TOKEN}` };
  await fetch(`${hq.url}/hooks/alerts/ci`, { method: "POST", headers, body: "@alice @Night watch disk full" });
  await alice.waitForMessage("disk full");
  await alice.press("article .acknowledge", "Acknowledge");
  await alice.waitFor(".answers[data-mark=check]", "alice");
  assert.deepEqual(await alice.texts(".answers[data-mark=clock]"), ["Not yet acknowledged by \u2068Night watch\u2069"]);
});

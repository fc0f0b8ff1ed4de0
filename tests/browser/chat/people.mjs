// The list of people in a room that spans sites. The ship gets summarised presence.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { bot, device, hq, ship, test } from "./world.mjs";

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

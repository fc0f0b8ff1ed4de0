// A new user's day in a team on two sites. Its main purpose is the screenshots.
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./inspect.mjs";
import { LATE_AFTER_MS, WEBHOOK_TOKEN } from "./site.mjs";
import { addPerson, device, hq, ship, test } from "./world.mjs";

/** @type {(username: string, name: string, site?: typeof hq) => ReturnType<typeof device>} */
async function arrive(username, name, site = hq) {
  await addPerson(username, name, site);
  const user = await device(username, site);
  await user.join(site.room("operations"));
  return user;
}

test("a new user gets through a working day on two sites", async () => {
  const maya = await arrive("maya", "Maya Lindqvist");
  for (const room of ["alerts", "team", "operations"]) await maya.join(hq.room(room));
  const priya = await arrive("priya", "Priya Nair");
  const tomas = await arrive("tomas", "Tomás Reyes", ship);
  await inspect(maya, "day-arrival");

  await priya.write(
    "Release *2.4* passed staging. The ship is next:\n```\nhelm upgrade sonar charts/sonar --version 2.4.0\n```",
  );
  for (const user of [maya, tomas]) {
    await user.act("passed staging", "Add a reaction");
    await user.press("dialog button", "🚀");
    await user.waitForNo("dialog");
  }
  await tomas.write("We are entering the fjord, so the satellite link may drop.");
  await maya.waitForMessage("fjord");
  for (const site of [hq, ship]) site.link.cut();
  await tomas.write("Please hold the release until the survey run ends.");
  await priya.write("I will wait for the ship before I start.");
  await Promise.all([sleep(LATE_AFTER_MS), tomas.waitFor(".site[data-state=unreachable]")]);
  await inspect(tomas, "day-outage");
  for (const site of [hq, ship]) site.link.restore();
  await maya.act("hold the release", "Reply");
  await maya.write("Understood. Tell us when you are ready.");
  await tomas.waitForMessage("Understood");
  await tomas.write("@Maya Lindqvist the run is done, and `sonar-01` is all yours.");

  await priya.press("article button", "Maya");
  await inspect(priya, "day-person");
  // The room is anonymous, so the card leads to no account.
  await priya.waitFor("dialog .primary", "Write without storing");
  await priya.waitForNo("dialog button", "Write privately");
  await priya.page.keyboard.press("Escape");
  await priya.press(".sidebar button", "New conversation");
  await priya.fill("dialog input", "Lindqvist");
  await priya.waitFor("dialog [aria-selected=true]", "maya@");
  await priya.page.keyboard.press("Enter");
  await priya.waitFor("h1", "Maya");
  await priya.write("Would you like to run this release yourself?");
  await priya.join(hq.room("team"));
  await priya.write("Please welcome @Maya Lindqvist to the team!");
  await fetch(`${hq.url}/hooks/alerts/ci/${WEBHOOK_TOKEN}`, {
    method: "POST",
    body: "Release 2.4.0: all 312 tests passed",
  });
  await maya.waitFor(".lists .unread", "Alerts");
  await maya.waitFor("title", "(2)");
  await maya.waitFor(".site[data-state=reachable]");
  await inspect(maya, "day-room");

  await priya.create("Onboarding", "private");
  await priya.write("/invite maya");
  await maya.waitFor(".invitation", "Priya Nair invited you");
  await maya.page.goto(`${hq.url}/chat#page=rooms`);
  await inspect(maya, "day-list");
  await maya.press(".sidebar a", "Search messages");
  await maya.search("release", 4);
  await inspect(maya, "day-search");
  await maya.press(".result", "yourself");
  await maya.write("Gladly, if you watch the first time.");
  await maya.waitForMessage("Gladly");
  await inspect(maya, "day-conversation");
});

// Two people called Sam, on three sites that are made with the commands of docs/two-sites.md and no edit of a file.
//
//   node two-sams.mjs OPTIONS
//
// OPTIONS is the JSON of `Options` in chat/options.mjs, with 13 ports.
import assert from "node:assert/strict";
import { inspect } from "./chat/inspect.mjs";
import { options } from "./chat/options.mjs";
import { Relay } from "./chat/relay.mjs";
import { until } from "./chat/site.mjs";
import { closeDialog, enter, freePort, invite, pair, removeSites, signUp, Site } from "./guide.mjs";
import { run } from "./web-client.mjs";

/** @typedef {import("./web-client.mjs").Visitor} Visitor */

const hq = new Site("hq");
const aurora = new Site("aurora");
const borealis = new Site("borealis");
const sites = [hq, aurora, borealis];
const satellitePort = freePort();
const satellite = new Relay(satellitePort, hq.ports.s2s);

/** @type {(user: Visitor, screen: string) => Promise<void>} Searches in the open dialog. */
async function findBothSams(user, screen) {
  await user.fill("dialog input", "Sam");
  await user.waitFor("dialog li", `SamRV Aurorasam@${aurora.domain}`);
  await user.waitFor("dialog li", `sam@${hq.domain}`);
  await user.waitForNo("dialog li", "Bob");
  assert.equal((await user.texts("dialog li .person-name")).length, 2);
  await inspect(user, screen);
}

/** @param {(name: string) => Promise<Visitor>} visitor */
async function story(visitor) {
  await Promise.all([
    hq.start("--name=Head office", "--rooms=bridge"),
    aurora.start("--name=RV Aurora"),
    borealis.start("--name=RV Borealis"),
  ]);
  await pair(hq, aurora, satellitePort);
  await pair(hq, borealis, hq.ports.s2s);
  const alice = await signUp(await visitor("alice"), hq.link, "Alice Moreau", "alice");
  const bob = await signUp(await visitor("bob"), aurora.link, "Bob Nansen", "bob");
  const officeSam = await signUp(await visitor("office-sam"), await invite(alice, hq, "sam"), "Sam");
  const shipSam = await signUp(await visitor("ship-sam"), await invite(bob, aurora, "sam"), "Sam");
  const carol = await signUp(await visitor("carol"), borealis.link, "Carol Diaz", "carol");
  await bob.page.close();

  // Every site shows which Sam has written, and which sites receive the messages.
  await enter(alice, hq.bridge);
  await enter(officeSam, hq.bridge);
  await enter(shipSam, aurora.bridge);
  await officeSam.write("The spare pump leaves the depot today.");
  await shipSam.waitForMessage("spare pump");
  await shipSam.write("Good. The old pump will not last the week.");
  await alice.waitFor("article .person-name", "SamRV Aurora");
  assert.deepEqual(await alice.texts("article .person-name"), ["Sam", "SamRV Aurora"]);
  await enter(carol, borealis.bridge);
  await carol.waitFor("article .person-name", "SamHead office");
  await carol.waitFor("article .person-name", "SamRV Aurora");
  await carol.waitFor(".facts", "Shared withHead officeRV Aurora");
  await inspect(carol, "sams-transcript");
  await alice.press("article button", "RV Aurora");
  await alice.waitFor("dialog .profile", `sam@${aurora.domain}`);
  await inspect(alice, "sams-card");
  await closeDialog(alice);

  // Both are found during an outage, on either side of it.
  await until("Carol's site lists the ship's people", async () => {
    await carol.press(".sidebar button", "New conversation");
    await carol.fill("dialog input", "Nansen");
    await carol.waitFor("dialog :is(li, .empty)");
    const isListed = (await carol.texts("dialog li")).join().includes("Bob");
    await closeDialog(carol);
    return isListed;
  });
  satellite.cut();
  await alice.write("Aurora, what is your position?");
  await alice.waitFor(".facts", "RV Aurora · unreachable");
  await shipSam.press(".sidebar button", "New conversation");
  await shipSam.fill("dialog input", "moreau");
  await shipSam.waitFor("dialog li", "Alice MoreauHead office");
  await closeDialog(shipSam);
  await carol.press(".sidebar button", "Go to");
  await findBothSams(carol, "sams-switcher");
  await closeDialog(carol);
  await alice.choose("Invite people");
  await findBothSams(alice, "sams-invite");
  await alice.fill("dialog input", `samm@${aurora.domain}`);
  await alice.waitFor("dialog .empty", "not in the list of people");
  await inspect(alice, "sams-wrong-address");
  await closeDialog(alice);
  await inspect(alice, "sams-details");
  await alice.press(".people");
  await alice.press(".sidebar button", "New conversation");
  await findBothSams(alice, "sams-new-conversation");
  await closeDialog(alice);

  await alice.press("article button", "RV Aurora");
  await alice.press("dialog button", "Write privately");
  await alice.waitFor(".header p", `RV Aurora · sam@${aurora.domain}`);
  await alice.write("Your sick leave is approved.");
  await alice.waitForMessage("sick leave");
  await inspect(alice, "sams-conversation");

  await alice.open(hq.bridge);
  await alice.write("/msg Sam Which of you is this?");
  await alice.waitFor("[role=alert]", "Several people here are called Sam");
  await alice.fill(".composer textarea", "@sam");
  await alice.waitFor("[role=option]", "RV Aurora");
  await inspect(alice, "sams-completion");
  await (await alice.waitFor("[role=option]", "RV Aurora")).click();
  await alice.page.keyboard.type("please sign for the pump.\n");
  await alice.waitFor("article .named", "Sam");
  await alice.waitFor(".notice", "No connection to RV Aurora");
  await alice.waitFor(".delivery", "Waiting for RV Aurora");
  await inspect(alice, "sams-outage");
  await alice.press(".delivery", "Waiting for RV Aurora");
  await alice.waitFor("dialog [data-state=stored]", "RV Borealis");
  await inspect(alice, "sams-delivery");
  await closeDialog(alice);

  // Only the ship's Sam gets the private message and the mention.
  satellite.restore();
  await shipSam.waitFor(".message.mention", "sign for the pump");
  await shipSam.waitFor(".sidebar .unread", "Alice MoreauHead office");
  await inspect(shipSam, "sams-mention");
  await shipSam.press(".sidebar .unread", "Alice Moreau");
  await shipSam.waitForMessage("sick leave");
  await officeSam.waitForMessage("sign for the pump");
  assert.deepEqual(await officeSam.texts(".message.mention"), []);
  assert.doesNotMatch((await officeSam.texts(".sidebar")).join(), /Alice/);

  await carol.press(".sidebar a", "Search messages");
  await carol.fill("[type=search]", "pump");
  await carol.page.keyboard.press("Enter");
  await carol.waitFor(".result", "SamHead office");
  await inspect(carol, "sams-search");
  await carol.fill("[name=author]", `sam@${aurora.domain}`);
  await carol.page.keyboard.press("Enter");
  await carol.waitFor(".search [role=status]", "1 result");
  assert.deepEqual(await carol.texts(".result .person-name"), ["SamRV Aurora"]);

  // An ordinary user of a ship creates a room that appears on all sites.
  await shipSam.press(".sidebar button", "Create a room");
  await shipSam.fill("dialog [name=name]", "Pumps");
  await (await shipSam.waitFor("dialog label", "All sites")).click();
  await (await shipSam.waitFor("dialog label", "room list")).click();
  await inspect(shipSam, "sams-create");
  await shipSam.submitDialog();
  await shipSam.waitFor("h1", "Pumps");
  await shipSam.write("Report every leak here.");
  for (const reader of [officeSam, carol]) {
    await reader.press(".sidebar a", "Pumps");
    await reader.waitForMessage("every leak");
    await reader.waitFor("article .person-name", "SamRV Aurora");
  }
  await inspect(carol, "sams-room-for-all");

  // Its owner manages it from the ship, and can still moderate during an outage.
  await shipSam.choose("Room settings");
  await shipSam.fill("dialog input", "Pumps and valves");
  await inspect(shipSam, "owner-settings");
  await shipSam.submitDialog();
  await carol.waitFor("h1", "Pumps and valves");
  await shipSam.choose("Delete the room");
  await shipSam.press("dialog button.danger");
  await shipSam.waitFor("dialog [role=alert]", "administrator at Head office");
  await inspect(shipSam, "owner-destroy");
  await closeDialog(shipSam);
  satellite.cut();
  await shipSam.write("/topic No leaks today");
  await shipSam.waitFor(".facts", "Head office · unreachable");
  await shipSam.choose("Room settings");
  await shipSam.waitFor("dialog [role=alert]", "cannot be reached");
  await inspect(shipSam, "owner-outage");
  satellite.restore();
  await carol.waitFor("main", "No leaks today");

  // A colleague on another site who closes the tab stays in the list.
  await shipSam.page.goto("about:blank");
  await carol.press(".people");
  await carol.waitFor(".person[data-presence=absent]", "SamRV Aurora");
  await inspect(carol, "sams-absent");
}

await run({ origins: sites.map((site) => site.url), screenshots: options.screenshots }, story);
await removeSites(sites);

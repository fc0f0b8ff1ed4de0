// Finding, creating and managing rooms.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { until, WEBHOOK_TOKEN } from "./site.mjs";
import { addAccount, bot, device, hq, ship, test } from "./world.mjs";

test("a user without bookmarks sees the rooms that the user may join", async () => {
  const user = await device("žofia");
  await user.waitFor(".directory li", "Staff");
  assert.doesNotMatch((await user.texts(".directory li")).join(), /On call/);
  await user.press(`[data-listing="${hq.room("staff")}"] button`, "Join");
  await user.waitForRoom(hq.room("staff"));
});

test("an announcement appears as a notice, and neither it nor a webhook counts as a person", async () => {
  const alice = await device("alice");
  await alice.join(hq.room("alerts"));
  await fetch(`${hq.url}/hooks/alerts/ci/${WEBHOOK_TOKEN}`, { method: "POST", body: "Build passed" });
  await alice.waitForMessage("Build passed");
  await hq.command("announce", "Restart at 18:00", "--all-rooms");
  await alice.waitFor(".notice[data-type=announcement]", "Restart at 18:00");
  assert.deepEqual(await alice.texts(".people"), ["1 person"]);
});

test("a private room admits a colleague who is picked from a list", async () => {
  const alice = await device("alice");
  const dave = await device("dave");
  const room = await alice.create("Budget", "private");
  await alice.waitFor(".facts", "Private");
  await dave.page.goto(`${hq.url}/chat#room=${room}`);
  await dave.press(".entrance button", "Join");
  await dave.waitFor(".entrance", "This room is private");

  await alice.choose("Invite people");
  await alice.press(`[data-listing="dave@${hq.domain}"] button`);
  await alice.waitFor("dialog [role=status]", "Invited");
  await alice.fill("dialog input", `nobody@${hq.domain}`);
  await alice.waitFor("dialog .empty", "not in the list of people");
  await alice.page.keyboard.press("Escape");
  await dave.waitFor(".invitation", "alice invited you to Budget");
  await dave.press(".invitation button", "Join");
  await dave.send(room, "Thanks");
  await alice.waitForMessage("Thanks");
});

test("a private room is listed only for its members", async () => {
  await hq.kill();
  hq.declareRooms({ directors: { title: "Board", description: "Merger talks", config: { membersOnly: true } } });
  await hq.start();
  const alice = await device("alice");
  const dave = await device("dave");
  const room = await alice.create("TakeOver", "private");
  for (const address of [hq.room("directors"), room]) {
    await dave.page.goto(`${hq.url}/chat#room=${address}`);
    await dave.press(".entrance button", "Join");
    await dave.waitFor(".entrance", "This room is private");
    assert.doesNotMatch((await dave.texts("body")).join(), /TakeOver|Board|Merger/);
  }
  await dave.press(".sidebar a", "Browse rooms");
  await dave.waitFor(".directory li", "Staff");
  assert.doesNotMatch((await dave.texts("body")).join(), /TakeOver|Board|Merger/);

  const owner = await bot("alice");
  await owner.exchange(
    `<iq type='set' id='add' to='${room}'><query xmlns='http://jabber.org/protocol/muc#admin'>` +
      `<item jid='dave@${hq.domain}' affiliation='member'/></query></iq>`,
    "result",
  );
  await dave.page.reload();
  await dave.waitFor(`[data-listing="${room}"]`, "TakeOver");
  await dave.waitFor(`[data-listing="${room}"]`, "Private");
  await inspect(dave, "directory-private");
});

test("a member finds the room on every device, and answers on one", async () => {
  const alice = await device("alice");
  const laptop = await device("dave");
  const room = await alice.create("Payroll", "private");
  await alice.write(`/invite dave@${hq.domain}`);
  await laptop.waitFor(".invitation", "alice invited you to Payroll");
  const phone = await device("dave");
  await phone.waitFor(".invitation", "You are a member of Payroll");
  await inspect(phone, "membership");
  await phone.press(".invitation button", "Join");
  await phone.waitForRoom(room);
  await laptop.waitFor(".sidebar a", "Payroll");
  await laptop.waitForNo(".invitation");

  await alice.create("Audit", "private");
  await alice.write(`/invite dave@${hq.domain}`);
  await laptop.waitFor(".invitation", "Audit");
  const tablet = await device("dave");
  await tablet.press(".invitation button", "Decline");
  await laptop.waitForNo(".invitation");
});

test("an owner sets the topic and a password, silences, removes and bans, and deletes the room", async () => {
  const alice = await device("alice");
  const dave = await device("dave");
  const room = await alice.create("Managed");
  await alice.choose("Change the topic");
  await alice.fill("dialog input", "Friday's release");
  await alice.submitDialog();
  await alice.choose("Room settings");
  await alice.press("dialog summary", "Privacy");
  await alice.fill("dialog [type=password]", "sesame");
  await alice.submitDialog();

  await dave.page.goto(`${hq.url}/chat#room=${room}`);
  await dave.press(".entrance button", "Join");
  await dave.fill(".entrance [type=password]", "sesame");
  await dave.press(".entrance button");
  await dave.waitForRoom(room);
  await dave.waitFor(".header", "Friday's release");
  await dave.press(".people");
  await dave.waitFor(".details", "Notifications need an open tab");
  await alice.waitFor(".details", "Notify me of");
  assert.doesNotMatch((await alice.texts(".details")).join(), /need an open tab/, "a member gets notifications");
  await dave.write("/nick");
  await dave.fill("dialog input", "David");
  await dave.submitDialog();

  await alice.choose("David");
  await alice.page.select("dialog select", "visitor");
  await dave.waitFor(".composer", "Only people whom a moderator has allowed");
  await alice.waitForNo("dialog");
  await alice.choose("David");
  await alice.press("dialog button", "Remove");
  await alice.submitDialog();
  await dave.waitFor(".entrance", "A moderator removed you");
  await dave.press(".entrance button");
  await dave.waitForRoom(room);

  await alice.choose("Members and bans");
  await alice.fill("dialog [name=jid]", `dave@${hq.domain}`);
  await alice.page.select("dialog form select", "outcast");
  await alice.press("dialog .primary");
  await alice.waitFor("dialog li", "dave@");
  await dave.waitFor(".entrance", "You are banned");
  await alice.page.keyboard.press("Escape");
  await alice.choose("Delete the room");
  await alice.waitFor("dialog", "its copies on other sites");
  await inspect(alice, "delete-room");
  await alice.submitDialog();
  await alice.waitForNo(".sidebar a", "Managed");
  await dave.press(".entrance button");
  await dave.waitFor(".entrance", "This room was deleted");
});

test("a user reserves a name", async () => {
  const alice = await device("alice");
  await alice.create("Forms");
  await alice.write("/register");
  await alice.fill("dialog [name$=roomnick]", "alice");
  await alice.submitDialog();
});

test("a room without an archive shows its join history", async () => {
  const alice = await device("alice");
  const dave = await device("dave");
  const room = await alice.create("Fleeting");
  await alice.choose("Room settings");
  await alice.press("dialog summary", "Privacy");
  await (await alice.waitFor("dialog .check", "rchive")).click();
  await alice.submitDialog();
  await alice.waitFor(".facts", "No archive");
  await alice.write("before");
  await alice.waitForMessage("before");
  await dave.join(room);
  await dave.write("after");
  await dave.waitForMessage("after");
  assert.deepEqual(await dave.texts("article .text, .late"), ["before", "after"]);
});

test("room facts are in the header, and a ban by the other site is shown with its reason", async () => {
  const mallory = await device("mallory", ship);
  await mallory.join(ship.room("bridge"));
  await mallory.waitFor(".facts .site[data-state=reachable]", "rooms.hq.localhost");
  await mallory.waitForNo(".facts .access");
  await mallory.waitFor(".edge", "no earlier messages");
  assert.doesNotMatch((await mallory.texts(".transcript")).join(), /is shared|logging/);

  await until("headquarters sees the user", async () =>
    (await hq.command("occupants", hq.room("bridge"))).includes("mallory"),
  );
  await hq.command("ban", `mallory@${ship.domain}`, "--room", hq.room("bridge"), "--reason", "Too much spam");
  await mallory.waitFor(".entrance h2", "banned");
  await mallory.waitFor(".entrance", "Too much spam");
});

test("a site without a list of people reports an unknown invitee", async () => {
  await addAccount("bob", ship);
  const user = await device("ines", ship);
  await user.create("Galley", "private", ship);
  await user.write("/invite bobb");
  await user.waitFor(".composer [role=alert]", "not in the list of people");
  await user.write("/invite bob");
  await user.waitFor(".report", "You have invited bob");
});

test("slash commands manage a room, and a failed one is kept and not published", async () => {
  const alice = await device("alice");
  const room = await alice.create("Console");
  const erin = await bot("erin");
  await erin.join(room, "Erin Okafor");
  await alice.page.type("textarea", "/to\nShip it\n");
  await alice.waitFor(".header p", "Ship it");
  await alice.write("/mgs Erin a secret");
  await alice.waitFor(".composer [role=alert]", "no command /mgs");
  assert.equal(await alice.page.$eval("textarea", (field) => field.value), "/mgs Erin a secret");
  await alice.press(".people");
  await alice.write("/mute @erin okafor");
  await alice.waitFor(".person", "May only read");
  await alice.write("/nick Captain");
  await alice.waitFor(".person", "Captain");
  await alice.write("/ban Erin Okafor Too loud");
  await alice.waitFor(".people", "1 person");
  await alice.write("/modtools");
  await alice.waitFor("dialog li", "Too loud");
  await alice.page.keyboard.press("Escape");
  await alice.write("/etc/hosts is fine");
  await alice.waitForMessage("is fine");
  assert.deepEqual(await alice.texts("article .text"), ["/etc/hosts is fine"]);
  await alice.write("/join #staff");
  await alice.waitForRoom(hq.room("staff"));
});

test("a refusal appears in its room, and goes away", async () => {
  const room = hq.room("team");
  await (await bot("erin")).join(room, "Erin");
  const user = await device("dave");
  const own = await user.create("Own");
  await user.join(room);
  await user.write("/topic Mine now");
  await user.waitFor("[data-room] [role=alert]", "Only moderators");
  assert.deepEqual(await user.texts(".report, .banner"), []);

  await user.write("/nick Erin");
  await user.waitFor("[data-room] .report", "Your name is taken");
  await user.open(own);
  assert.deepEqual(await user.texts(".report, .banner"), []);
  await user.open(room);
  await user.write("/nick Erin");
  await user.waitFor("[data-room] .report", "Your name is taken");
  await inspect(user, "refusal");
  await user.waitForNo(".report");
});

test("an owner makes a room private without undoing what was saved meanwhile", async () => {
  const alice = await device("alice");
  const room = await alice.create("Open");
  await alice.choose("Room settings");
  const choice = await alice.waitFor("dialog .check", "Private");
  const other = await bot("alice");
  await other.exchange(
    `<iq type='set' id='save' to='${room}'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>` +
      "<field var='muc#roomconfig_roomdesc'><value>Saved elsewhere</value></field></x></query></iq>",
    "result",
  );
  await choice.click();
  for (const title of ["Permissions", "Privacy", "Advanced"]) await alice.press("dialog summary", title);
  assert.doesNotMatch((await alice.texts("dialog")).join(), /JID|occupant|muc#/i);
  await inspect(alice, "settings-open");
  await alice.submitDialog();
  await alice.waitFor(".facts", "Private");
  assert.deepEqual(await alice.texts(".view .header p"), ["Saved elsewhere"]);
});

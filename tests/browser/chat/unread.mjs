// Unread marks, the shared read position, and notifications.
import assert from "node:assert/strict";
import { addAccount, addPerson, bot, device, hq, test } from "./world.mjs";

test("members by group and by domain see unread and mention marks on every device after an absence", async () => {
  for (const name of ["carol", "oscar"]) await addAccount(name, hq, "--groups", "sre");
  const rooms = [hq.room("oncall"), hq.room("staff")];
  const oscar = await bot("oscar");
  const laptop = await device("carol");
  const phone = await device("carol");
  await phone.press(".sidebar a", "Browse rooms");
  for (const room of rooms) {
    await laptop.join(room);
    await laptop.press(".sidebar a", "Browse rooms");
    await oscar.join(room, "Oscar");
    await oscar.say(room, "read already");
    await phone.waitFor(".sidebar .count", "1");
    await laptop.open(room);
    await phone.waitForNo(".sidebar .count");
  }

  for (const user of [laptop, phone]) await user.page.goto("about:blank");
  for (const room of rooms) await oscar.say(room, "The disk is full", "Carol, can you look?");
  for (const user of [laptop, phone]) {
    await user.page.goto(`${hq.url}/chat#page=directory`);
    await user.waitFor("title", "(2)");
    assert.deepEqual(await user.texts(".lists .badge"), ["@1", "2", "@1", "2"]);
  }

  await laptop.chord("Control", "k");
  await laptop.page.keyboard.type("sta\n");
  await laptop.waitFor(".divider.new + article", "The disk is full");
  await phone.waitFor("title", "(1)");
});

test("only a mention that works is styled, and a correction can add one", async () => {
  await Promise.all([addPerson("tina", "Tina Berg"), addPerson("zola", "Émile Zola")]);
  const [alice, tina] = await Promise.all([device("alice"), device("tina")]);
  const room = await alice.create("Plans");
  await tina.join(room);
  await alice.write("@tnia, ready?");
  await tina.waitForMessage("ready?");
  await tina.press(".sidebar a", "Browse rooms");
  await alice.waitForMessage("ready?");
  await alice.page.keyboard.press("ArrowUp");
  await alice.write("@tina, ready? *@tina.b* is away.");
  await tina.waitFor(".sidebar .badge", "@1");

  await alice.page.type("textarea", "@emile z");
  await alice.waitFor("[role=option]", "Émile Zola");
  await alice.page.keyboard.type("\ntoo\n");
  await tina.open(room);
  await tina.waitForMessage("too");
  assert.deepEqual(await tina.texts(".named"), ["@tina", "@Émile Zola"]);
  assert.equal((await tina.texts(".message.mention")).length, 1);
  await tina.waitForNo(".sidebar .badge");
});

test("notifications follow the highlight words, and the choices for the room and the sound", async () => {
  const dave = await device("dave");
  const room = await dave.create("Noisy");
  const erin = await bot("erin");
  await erin.join(room, "Erin");
  const alerts = await dave.recordAlerts();
  await dave.press("[aria-label=Preferences]");
  await dave.fill("dialog [name=words]", "outage");
  await dave.page.click("dialog [name=sound]");
  await dave.submitDialog();
  await dave.press(".sidebar a", "Browse rooms");
  await dave.waitFor(".directory");
  await erin.say(room, "lunch?", "An OUTAGE!");
  await dave.waitFor(".sidebar a", "Noisy@12");

  await dave.open(room);
  await dave.waitForNo(".sidebar .unread", "Noisy");
  await dave.press(".people");
  await dave.page.select(".details select", "none");
  await dave.waitFor(".sidebar .muted", "Noisy");
  await dave.press(".sidebar a", "Browse rooms");
  await dave.waitFor(".directory");
  await erin.say(room, "another outage");
  await dave.waitFor(".sidebar a", "Noisy@11");
  assert.deepEqual(await alerts.jsonValue(), { shown: ["Erin in Noisy: An OUTAGE!"], tones: 0 });
});

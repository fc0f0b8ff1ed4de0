// Removing a person from a private room.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { bot, device, hq, tab, test } from "./world.mjs";

/** @type {(room: string, address: string) => Promise<void>} */
async function addMember(room, address) {
  const query = `<query xmlns='http://jabber.org/protocol/muc#admin'><item jid='${address}' affiliation='member'/></query>`;
  await (await bot("alice")).exchange(`<iq type='set' id='add' to='${room}'>${query}</iq>`, "type='result'");
}

/** @type {(user: import("./world.mjs").User, room: string) => Promise<void>} */
async function assertLockedOut(user, room) {
  await user.waitFor(".entrance", "A moderator removed you");
  await user.page.goto("about:blank");
  await user.page.goto(`${hq.url}/chat#room=${room}`);
  await user.waitFor(".entrance");
  await (await user.page.$(".entrance button"))?.click();
  await user.waitFor(".entrance", "This room is private");
}

test("a member and a guest who are removed from a private room stay out", async () => {
  const [alice, dave] = await Promise.all([device("alice"), device("dave")]);
  const room = await alice.create("Budget", "private");
  await addMember(room, `dave@${hq.domain}`);
  await dave.join(room);
  await alice.choose("dave");
  await alice.press("dialog button", "Remove");
  await alice.submitDialog();
  await assertLockedOut(dave, room);

  for (const name of ["Vendor", "Courier"]) {
    const link = (await hq.command("guest-link", "create", room, "--expires", "1h")).trim();
    const guest = await tab("about:blank");
    await guest.joinAsGuest(link, name);
    await guest.waitForRoom(room);
    await alice.choose(name);
    if (name === "Vendor") {
      await alice.press("dialog button", "Remove");
      await alice.submitDialog();
    } else {
      await alice.page.select("dialog select:has([value=outcast])", "none");
    }
    await assertLockedOut(guest, room);
    assert.equal((await fetch(link)).status, 404, `${name} can return as a new guest`);
  }
});

test("a removal that cannot last says why", async () => {
  const [alice, dave] = await Promise.all([device("alice"), device("dave")]);
  const room = await alice.create("Budget", "private");
  await addMember(room, hq.domain);
  await dave.join(room);
  await alice.choose("dave");
  await alice.press("dialog button", "Remove");
  await alice.press("dialog .primary");
  await alice.waitFor("dialog [role=alert]", "domain is a member");
  await inspect(alice, "removal-refused");
  assert.equal(await dave.page.$(".entrance"), null);
});

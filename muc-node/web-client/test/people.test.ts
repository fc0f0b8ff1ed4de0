import assert from "node:assert/strict";
import { test } from "node:test";
import { findPeople, invitePerson, labelOf } from "../src/state/people";
import { Failure } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { attr, resource } from "../src/xmpp/stanza";
import { groupchat, inRoom, ROOM, settle } from "./support";

/** The node has the lists of `example` and `ship.example`. */
async function inFleet() {
  const world = await inRoom();
  const names = new Map([
    ["sam@example", "Sam Lee"],
    ["sam@ship.example", "Sam Berg"],
    ["bob@ship.example", "Bob"],
  ]);
  const lookups: string[][] = [];
  Object.assign(world.client.account, { people: true, otherSites: true });
  world.room.history.atEnd = true;
  world.link.respond = (payload) => {
    if (payload.getNS() !== ns.PEOPLE) return "<empty/>";
    if (payload.is("sites"))
      return "<sites><site rooms='rooms.ship.example' users='ship.example' name='Aurora'/></sites>";
    const search = attr(payload, "search");
    if (search.endsWith("@partner.example")) return "<people unknown='true'/>";
    const wanted = payload.getChildren("person").map((person) => attr(person, "jid"));
    if (!search) lookups.push(wanted);
    const found = [...names].filter(([jid]) => (search ? jid.startsWith(search) : wanted.includes(jid)));
    return `<people>${found.map(([jid, name]) => `<person jid='${jid}' name='${name}'/>`).join("")}</people>`;
  };
  return { ...world, names, lookups };
}

const by = (jid: string) => `<body>Hello</body><author xmlns='${ns.NOTICE}' jid='${jid}'/>`;

test("an author is the account that the room names, and a nickname selects none", async () => {
  const { link, client, room, names, lookups } = await inFleet();
  link.deliver(
    groupchat("1", "sam", by("sam@example")),
    groupchat("2", "sam (ship.example)", by("sam@ship.example")),
    groupchat("3", "sam@example", "<body>Hello</body>"),
  );
  const authors = async () => {
    for (const message of room.history.messages) room.authorOf(message);
    await settle();
    return room.history.messages.map((message) => room.authorOf(message));
  };
  assert.deepEqual(await authors(), [
    { jid: "sam@example", name: "Sam Lee", site: "" },
    { jid: "sam@ship.example", name: "Sam Berg", site: "Aurora" },
    { jid: "", name: "sam@example", site: "" },
  ]);
  assert.deepEqual(lookups, [["sam@example", "sam@ship.example"]]);

  names.delete("sam@ship.example");
  client.directory.expire();
  assert.deepEqual((await authors()).map(labelOf), ["Sam Lee", "sam (Aurora)", "sam@example"]);
});

test("a search finds the people of all sites, and offers no account that is known not to exist", async () => {
  const { client } = await inFleet();
  const find = async (text: string) => (await findPeople(client, text)).map(labelOf);
  assert.deepEqual(await find("sam"), ["Sam Lee", "Sam Berg (Aurora)"]);
  assert.deepEqual(await find("bob"), ["Bob (Aurora)"]);
  assert.deepEqual(await find("bobb"), []);
  assert.deepEqual(await find("bobb@ship.example"), []);
  assert.deepEqual(await find("eve@partner.example"), ["eve (partner.example)"]);

  client.account.people = false;
  assert.deepEqual(await find("sam"), ["Sam Lee"]);
  assert.deepEqual(await find("bob"), []);
});

test("a namesake enters under an alias, unless the room is anonymous", async () => {
  for (const [feature, nicks, state] of [
    ["muc_nonanonymous", ["me", "me (example)", "me (example) 2"], "entering"],
    ["muc_semianonymous", ["me"], "refused"],
  ] as const) {
    const { link, room } = await inRoom();
    link.respond = () => `<query><feature var='${feature}'/></query>`;
    room.interrupt(Failure.offline());
    link.sent = [];
    void room.enter();
    for (const nick of nicks.slice(0, 2)) {
      await settle();
      link.deliver(`<presence from='${ROOM}/${nick}' type='error'><error type='cancel'><conflict/></error></presence>`);
    }
    await settle();
    const tried = link.sent.map((stanza) => resource(attr(stanza, "to")));
    assert.deepEqual([tried, room.state], [nicks, state]);
    room.leave();
  }
});

test("an invitation for a wrong address is not sent", async () => {
  const { client, link } = await inFleet();
  link.sent = [];
  await assert.rejects(invitePerson(client, ROOM, "bobb@ship.example"), { condition: "unknown-person" });
  assert.equal(link.sent.length, 0);
  await invitePerson(client, ROOM, "eve@partner.example");
  assert.equal(link.sent.length, 1);
});

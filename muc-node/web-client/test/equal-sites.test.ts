// The links to the other equal sites, their names, and people who have an account on each.
import assert from "node:assert/strict";
import { test } from "node:test";
import { awaitedMentions } from "../src/state/acknowledgements";
import { detoursOf, equalSiteOf } from "../src/state/equal-sites";
import { Room } from "../src/state/room";
import type { Alert } from "../src/text/alert";
import * as ns from "../src/xmpp/ns";
import { urgencyHeader } from "../src/xmpp/outgoing";
import { attr, resource } from "../src/xmpp/stanza";
import { groupchat, inRoom, ROOM, settle } from "./support";

const equalSites = [
  { name: "east", roomDomain: "rooms.example", url: "https://chat.example" },
  { name: "west", roomDomain: "rooms.west.test", url: "https://chat.west.test" },
  { name: "north", roomDomain: "rooms.north.test", url: null },
];
const account = { jid: "me@example", accountId: "me", nick: "me", roomDomain: "rooms.example", equalSites };

async function sharedWith(domain: string) {
  const joined = await inRoom();
  joined.client.account.equalSites = equalSites;
  joined.link.respond = () => `<sites><site domain='${domain}' state='idle'/></sites>`;
  await joined.room.refreshSites();
  return joined;
}

test("links lead to the other sites that have a URL", () => {
  assert.deepEqual(detoursOf(account), [{ name: "west", url: "https://chat.west.test/" }]);
  assert.deepEqual(detoursOf({ ...account, equalSites: undefined }, ROOM), []);
});

test("a link to a room keeps the special characters of its name", () => {
  const [detour] = detoursOf(account, "c++#1%@rooms.example");
  const url = new URL(detour?.url ?? "");
  assert.equal(url.origin + url.pathname, "https://chat.west.test/chat");
  assert.deepEqual([...new URLSearchParams(url.hash.slice(1))], [["room", "c++#1%@rooms.west.test"]]);
});

test("the cache remembers whether a room is on the equal sites", async () => {
  for (const [domain, expected] of Object.entries({ "rooms.north.test": true, "rooms.ship.test": false })) {
    const { client, room } = await sharedWith(domain);
    room.cache.save();
    assert.equal(new Room(client, { jid: ROOM }).isOnEqualSites, expected);
  }
});

test("a room that the user has not opened is asked for its sites on entry", async () => {
  const { client, link, room } = await inRoom();
  client.account.equalSites = equalSites;
  link.respond = (payload) => (payload.is("sites") ? "<sites><site domain='rooms.west.test'/></sites>" : "<empty/>");
  client.onOffline();
  await Promise.all([room.enter(), link.acceptJoin()]);
  assert.equal(room.isOnEqualSites, true);
});

test("the domains of a site's rooms and of its users have the site's name, unless sites share one", async () => {
  const { directory } = (await sharedWith("rooms.west.test")).client;
  const names = ["rooms.west.test", "north.test", "ship.test"].map((domain) => directory.siteName(domain));
  assert.deepEqual(names, ["west", "north", "ship.test"]);
  const siblings = ["a", "b"].map((name) => ({ name, roomDomain: `${name}.corp.test` }));
  assert.equal(equalSiteOf({ ...account, equalSites: siblings }, "corp.test"), undefined);
});

test("the suffix of a nickname has the name of an equal site in place of its domain", async () => {
  const { room } = await sharedWith("rooms.west.test");
  const names = ["CI (rooms.west.test)", "me (north.test) 2", "CI (ship.test)"].map((nick) =>
    room.context.directory.withSiteName(nick),
  );
  assert.deepEqual(names, ["CI (west)", "me (north) 2", "CI (ship.test)"]);
});

test("a user whose name is taken enters an anonymous room on equal sites under an alias", async () => {
  const { client, link, room } = await inRoom();
  client.account.equalSites = equalSites;
  link.respond = () => "<query><feature var='muc_semianonymous'/><site domain='rooms.west.test'/></query>";
  client.onOffline();
  link.sent = [];
  void room.enter();
  await settle();
  link.deliver(`<presence from='${ROOM}/me' type='error'><error type='cancel'><conflict/></error></presence>`);
  await settle();
  const tried = link.sent.map((stanza) => resource(attr(stanza, "to")));
  room.leave();
  assert.deepEqual(tried, ["me", "me (example)"]);
});

const page = (jid: string) =>
  groupchat(
    "1",
    "hook",
    `<body>@x</body>${urgencyHeader().toString()}<mention xmlns='${ns.NOTICE}' jid='${jid}' begin='0' end='2'/>`,
  );

test("a page for the user's account on another equal site names the user", async () => {
  for (const [site, jid, expected] of [
    ["rooms.west.test", "me@west.test", true],
    ["rooms.west.test", "me@ship.test", undefined],
    ["rooms.ship.test", "me@west.test", undefined],
  ] as const) {
    const { client, link } = await sharedWith(site);
    const alerts: Alert[] = [];
    client.onAlert = (alert) => alerts.push(alert);
    link.deliver(page(jid));
    await settle();
    assert.deepEqual(
      alerts.map(({ title }) => title.startsWith("Urgent for you") || undefined),
      [expected],
    );
  }
});

test("an acknowledgement from a person's account on another equal site ends the wait for that person", async () => {
  const { link, room } = await sharedWith("rooms.west.test");
  room.history.atEnd = true;
  const reaction = `<reactions xmlns='${ns.REACTIONS}' id='1'><reaction>✅</reaction></reactions>`;
  const acknowledge = (id: string, jid: string) => {
    link.deliver(groupchat(id, id, `${reaction}<author xmlns='${ns.NOTICE}' jid='${jid}'/>`));
    return room.history.messages.flatMap((it) => awaitedMentions(it, true, (a, b) => room.isSamePerson(a, b))).length;
  };
  link.deliver(page("tina@example"));
  assert.deepEqual([acknowledge("2", "tina@ship.test"), acknowledge("3", "tina@west.test")], [1, 0]);
});

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { subscribe } from "../src/browser/push";
import { notificationOptions, wordAlert } from "../src/text/alert";
import { t } from "../src/text/catalogue";
import * as ns from "../src/xmpp/ns";
import { urgencyHeader } from "../src/xmpp/outgoing";
import { groupchat, inRoom, ROOM, settle } from "./support";

const ALL = `<body>@all</body><mention xmlns='${ns.NOTICE}' all='true' begin='0' end='4'/>`;

for (const [choices, expected] of [
  ["", ["@all", "Fire"]],
  ["<dnd/>", ["Fire"]],
  ["<dnd/><quiet-urgent/>", []],
  [`<quiet-urgent/><room jid='${ROOM}' notify='none'/>`, ["Fire"]],
] as const) {
  test(`notifications follow the choices of another device: ${choices || "the defaults"}`, async ({ mock }) => {
    const { link, client } = await inRoom();
    const texts: string[] = [];
    client.onAlert = ({ text }) => texts.push(text);
    link.respond = () => `<query><preferences>${choices}</preferences></query>`;
    mock.timers.enable({ apis: ["Date"], now: Date.now() + 60_000 });
    link.deliver(
      groupchat("a", "bob", "<body>@all, refused</body>"),
      groupchat("b", "bob", ALL),
      groupchat("c", "bob", `<body>Fire</body>${urgencyHeader().toString()}`),
    );
    await settle();
    assert.deepEqual(texts, expected);
  });
}

test("do not disturb is stored beside the earlier choices, and rooms see it", async () => {
  const { link, client } = await inRoom();
  let stored = `<query><preferences><room jid="${ROOM}" notify="all"/></preferences></query>`;
  link.respond = (query) => (query.getChild("preferences")?.children.length ? (stored = query.toString()) : stored);
  await client.setAvailability("dnd", "");
  assert.match(stored, /notify="all"\/><dnd\/>/);
  assert.equal(link.sent.at(-1)?.getChildText("show"), "dnd");
  await client.setAvailability("away", "");
  assert.doesNotMatch(stored, /dnd/);
  assert.equal(link.sent.at(-1)?.getChildText("show"), "away");
});

test("an urgent message from a lost connection passes do not disturb, once", async () => {
  const { link, client, room } = await inRoom();
  const messages: unknown[] = [];
  client.onAlert = ({ message }) => messages.push(message);
  client.preferences.dnd = true;
  link.respond = ({ name }) =>
    name === "alerts"
      ? "<alerts paging='1'><alert id='a' state='paging' urgent='true' author='bob' message='u'/></alerts>"
      : "<unread count='1' mentions='1'><alerts paging='1'/><item id='u' urgent='true'/></unread>";
  for (let round = 0; round < 2; round++) {
    client.onOffline();
    await Promise.all([room.enter(), link.acceptJoin()]);
    await room.alerts.load();
    await settle();
  }
  assert.deepEqual(messages, ["u"]);
  assert.equal(room.notifier.isSettled("u", 0), false);
});

test("a read room closes an earlier push, but not one that precedes its message", async () => {
  const { room } = await inRoom();
  assert.deepEqual([room.notifier.isObsolete("m", 0), room.notifier.isObsolete("m", Date.now())], [true, false]);
});

test("the deletion of a mention closes its notification while other messages are unread", async () => {
  const { link, room } = await inRoom();
  link.deliver(groupchat("a", "bob", "<body>Lunch</body>"), groupchat("b", "bob", ALL));
  assert.equal(room.notifier.isObsolete("b"), false);
  link.deliver(groupchat("c", "bob", `<retract xmlns='${ns.RETRACT}' id='b'/>`));
  assert.equal(room.notifier.isObsolete("b"), true);
});

test("a backlog has one notification, and user text is not a template", () => {
  const summary = { room: ROOM, id: "m", name: "{text}", author: "$&", text: "{count}", count: 12 };
  const alert = wordAlert(summary, t.alerts);
  assert.deepEqual([alert.title, alert.text], ["$& in {text}", "12 new messages. The latest: {count}"]);
  assert.deepEqual(notificationOptions(alert).data, { room: ROOM, message: "m" });
});

test("a combined page has the text of its first alert", () => {
  const summary = { room: ROOM, author: "Monitor", text: "DiskFull: {others}", urgent: true, count: 31 };
  assert.equal(wordAlert(summary, t.alerts).text, "DiskFull: {others} (and 30 more)");
});

/** The browser starts with a subscription for the key `-_8`. Returns what happens to it. */
async function renew({ mock }: TestContext, push?: object) {
  const events: string[] = [];
  mock.method(globalThis, "fetch", async (_: string, { body }: { body?: string }) => {
    if (body) events.push(`post ${JSON.parse(body).endpoint}`);
    return Response.json({ push });
  });
  const options = { applicationServerKey: Uint8Array.of(0xfb, 0xff).buffer };
  const manager = {
    getSubscription: async () => ({ endpoint: "old", options, unsubscribe: async () => events.push("unsubscribe") }),
    subscribe: async () => ({ endpoint: "new" }),
  };
  const { state } = await subscribe(manager as unknown as PushManager);
  return [...events, state];
}

test("a subscription is replaced only after a change of the key or the login", async (context) => {
  assert.deepEqual(await renew(context, { key: "-_8", subscribed: true }), ["post old", "on"]);
  assert.deepEqual(await renew(context, { key: "AAA", subscribed: true }), ["unsubscribe", "post new", "on"]);
  assert.deepEqual(await renew(context, { key: "-_8", subscribed: false }), ["unsubscribe", "post new", "on"]);
});

test("the browser does not subscribe unless the node offers push", async (context) => {
  assert.deepEqual(await renew(context, { key: null, reason: "guest" }), ["guest"]);
  assert.deepEqual(await renew(context, { key: null, reason: "off" }), ["off"]);
  assert.deepEqual(await renew(context), ["off"]);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_AUTOMATIC_AGE_MS, RESEND_INTERVAL_MS } from "../src/state/outbox";
import { setTopic } from "../src/xmpp/administration";
import { Failure } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { attr } from "../src/xmpp/stanza";
import { type FakeLink, groupchat, inRoom, memory, presence, ROOM, settle } from "./support";

const messages = (link: FakeLink) => link.sent.filter((stanza) => stanza.is("message")).map(String);

test("an unconfirmed message is repeated unchanged after a reload, until the room reflects it", async () => {
  const backend = memory();
  const before = await inRoom(backend);
  before.room.send({ text: "hello" });
  const { link, room } = await inRoom(backend);
  assert.deepEqual(messages(link), messages(before.link));
  const content = `<body>hello</body><origin-id xmlns='${ns.SID}' id='${room.outbox.items[0]?.id}'/>`;
  link.deliver(groupchat("1", "other", content));
  assert.equal(room.outbox.items.length, 1);
  link.deliver(groupchat("2", "me", content));
  assert.deepEqual((await inRoom(backend)).room.outbox.items, []);
});

test("a message that is too old to be recognised waits for the user", async () => {
  const { link, room } = await inRoom();
  room.outbox.add({ text: "hello" });
  room.outbox.flush(Date.now() + MAX_AUTOMATIC_AGE_MS + 1);
  assert.deepEqual(messages(link), []);
  room.outbox.items.forEach((item) => room.outbox.retry(item));
  room.tick();
  assert.equal(messages(link).length, 1);
});

for (const [type, attempts] of [
  ["wait", 2],
  ["cancel", 1],
] as const) {
  test(`a message is ${attempts > 1 ? "repeated" : "held"} after an error of type ${type}`, async () => {
    const { link, room } = await inRoom();
    room.send({ text: "hello" });
    link.deliver(
      `<message type='error' from='${ROOM}' id='${room.outbox.items[0]?.id}'><error type='${type}'><policy-violation/></error></message>`,
    );
    room.outbox.flush(Date.now() + RESEND_INTERVAL_MS);
    assert.equal(messages(link).length, attempts);
    assert.equal(room.outbox.items.length, 1);
  });
}

test("an open room reads its archive again after a recovery", async () => {
  const { link, room } = await inRoom();
  room.history.atStart = room.history.atEnd = true;
  link.deliver(groupchat("1", "bob", "<body>hello</body>"));
  link.deliver(groupchat("2", "", `<body>Recovered</body><notice xmlns='${ns.NOTICE}' type='recovered'/>`));
  assert.deepEqual([room.history.isStale, room.history.atEnd], [true, false]);
});

test("a bookmark does not re-create its room", async () => {
  const { link, room } = await inRoom(memory(), [110, 201]);
  assert.equal(room.refusal?.condition, "item-not-found");
  assert.equal(attr(link.sent.at(-1), "type"), "unavailable");
});

test("messages that arrive during a count are counted once", async () => {
  const { link, room } = await inRoom();
  link.respond = () => {
    const mention = groupchat("2", "bob", `<body>for ME</body><mention xmlns='${ns.NOTICE}' id='me'/>`);
    link.deliver(
      groupchat("1", "bob", "<body>some</body>"),
      mention,
      mention,
      groupchat("3", "me", "<body>own</body>"),
    );
    return "<unread count='5' mentions='0' last='1'/>";
  };
  room.recount();
  await settle();
  assert.deepEqual([room.unread.count, room.unread.mentions], [6, 1]);
});

test("only the user's own account can change the room list", async () => {
  const { link, client } = await inRoom();
  const event = `<event xmlns='${ns.PUBSUB_EVENT}'><items node='${ns.BOOKMARKS}'><retract id='${ROOM}'/></items></event>`;
  link.deliver(`<message from='${ROOM}/bob'>${event}</message>`);
  assert.equal(client.rooms.size, 1);
  link.deliver(`<message from='me@example'>${event}</message>`);
  assert.equal(client.rooms.size, 0);
});

test("a room stays in the list if the connection ends before its bookmark is stored", async () => {
  const { link, client } = await inRoom();
  link.respond = () => {
    throw Failure.offline();
  };
  await assert.rejects(client.join({ jid: ROOM }));
  client.onOffline();
  const requests: string[] = [];
  link.respond = (payload) => {
    requests.push(String(payload));
    return "<empty/>";
  };
  await Promise.all([client.onOnline(), link.acceptJoin()]);
  assert.equal(client.rooms.get(ROOM)?.state, "ready");
  assert.match(requests.join(), /<conference/);
});

test("a mention during a lost connection causes one notification", async () => {
  const { link, client, room } = await inRoom();
  const titles: string[] = [];
  client.onAlert = ({ title }) => titles.push(title);
  for (const counts of ["count='1' mentions='0'", "count='2' mentions='1'", "count='3' mentions='1'"]) {
    client.onOffline();
    link.respond = () => `<unread ${counts}/>`;
    await Promise.all([room.enter(), link.acceptJoin()]);
  }
  assert.deepEqual(titles, ["lobby"]);
});

/** A room whose history ends with one message of the user's. */
async function withOwnMessage(backend = memory()) {
  const joined = await inRoom(backend);
  joined.room.history.atEnd = true;
  joined.link.deliver(groupchat("1", "me", "<body>hello</body>"));
  const [target] = joined.room.history.messages;
  assert.ok(target);
  return { ...joined, target };
}

test("an unconfirmed deletion is repeated after a reload, until the room reflects it", async () => {
  const backend = memory();
  const before = await withOwnMessage(backend);
  before.room.retract(before.target);
  const { link, room } = await inRoom(backend);
  assert.deepEqual(messages(link), messages(before.link));
  link.deliver(groupchat("2", "me", link.sent.at(-1)?.children.join("") ?? ""));
  assert.deepEqual(room.outbox.items, []);
});

test("reactions without a connection add up, and only the last set is sent", async () => {
  const { link, client, room, target } = await withOwnMessage();
  client.onOffline();
  for (const emoji of ["👍", "🎉", "👀", "👍"]) room.toggleReaction(target, emoji);
  await Promise.all([room.enter(), link.acceptJoin()]);
  const sets = link.sent.flatMap((stanza) => stanza.getChild("reactions") ?? []);
  assert.deepEqual(
    sets.map((set) => set.getChildren("reaction").map((reaction) => reaction.getText())),
    [["🎉", "👀"]],
  );
});

test("the user learns that a dead connection has taken a topic, a new name or a private message", async () => {
  const { link, client, room } = await inRoom();
  link.deliver(presence("bob"));
  link.respond = () => {
    throw Failure.offline();
  };
  await assert.rejects(async () => setTopic(link, ROOM, "news"));
  await assert.rejects(async () => room.rename("other"));
  const chat = client.privateChats.open(ROOM, "bob", "bob");
  client.privateChats.send(room, chat, "hello");
  await settle();
  assert.equal(chat.failed.length, 1);
});

const reaction = (id: string) => groupchat(id, "bob", `<reactions xmlns='${ns.REACTIONS}' id='1'/>`);

function readElsewhere(id: string) {
  const item = `<item id='${ROOM}'><displayed><stanza-id id='${id}'/></displayed></item>`;
  return `<message from='me@example'><event xmlns='${ns.PUBSUB_EVENT}'><items node='${ns.DISPLAYED}'>${item}</items></event></message>`;
}

test("the read position is the newest message, and not an amendment", async () => {
  const { link, room } = await withOwnMessage();
  link.deliver(
    groupchat("2", "bob", "<body>hi</body>"),
    reaction("3"),
    groupchat("4", "bob", `<body>ho</body><replace xmlns='${ns.CORRECT}' id='sent-2'/>`),
  );
  room.unread.markAllRead();
  assert.deepEqual([room.unread.position, room.unread.count], ["2", 0]);
});

test("reading does not move another device's position backwards", async () => {
  const { link, room } = await withOwnMessage();
  link.deliver(reaction("2"));
  for (const position of ["2", "not-yet-received"]) {
    link.deliver(readElsewhere(position));
    await settle();
    room.unread.markAllRead();
    assert.equal(room.unread.position, position);
  }
});

test("another device moves the read position only forwards", async () => {
  const { link, room } = await inRoom();
  link.respond = (query) => `<unread count='${9 - Number(attr(query, "after"))}'/>`;
  for (const [published, expected] of [
    ["5", 5],
    ["3", 5],
    ["7", 7],
  ] as const) {
    link.deliver(readElsewhere(published));
    await settle();
    assert.deepEqual([room.unread.position, room.unread.count], [String(expected), 9 - expected]);
  }
});

test("an unchanged edit sends nothing, and edits without a connection replace each other", async () => {
  const { link, client, room, target } = await withOwnMessage();
  room.edit(target, "hello", false);
  assert.deepEqual(room.outbox.items, []);
  client.onOffline();
  for (const text of ["hallo", "hullo", "hullo"]) room.edit(target, text, false);
  assert.equal(room.textOf(target), "hullo");
  await Promise.all([room.enter(), link.acceptJoin()]);
  const corrections = link.sent.filter((stanza) => attr(stanza.getChild("replace"), "id") === "sent-1");
  assert.deepEqual(
    corrections.map((stanza) => stanza.getChildText("body")),
    ["hullo"],
  );
});

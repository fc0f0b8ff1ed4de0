import assert from "node:assert/strict";
import { test } from "node:test";
import type { Room } from "../src/state/room";
import * as ns from "../src/xmpp/ns";
import { urgencyHeader } from "../src/xmpp/outgoing";
import { attr, type Element } from "../src/xmpp/stanza";
import { Log } from "./log";
import { groupchat, inRoom, ROOM, settle } from "./support";

const mention = (id: string, attributes = "id='me'") =>
  groupchat(id, "bob", `<body>@me</body><mention xmlns='${ns.NOTICE}' ${attributes}/>`);
const pending = (room: Room) => room.inbox.pending.map(({ id }) => id);
const knownIn = (query: Element) =>
  query
    .getChild("inbox")
    ?.getChildren("item")
    .map((item) => attr(item, "id")) ?? [];
const item = (id: string, read = false) => `<item id='${id}' stamp='2026-01-01T00:00:0${id}Z' read='${read}'/>`;

function storedElsewhere(position: string, inbox = "") {
  const displayed = `<displayed><stanza-id id='${position}'/>${inbox.replace("<inbox", `$& xmlns='${ns.UNREAD}'`)}</displayed>`;
  return `<message from='me@example'><event xmlns='${ns.PUBSUB_EVENT}'><items node='${ns.DISPLAYED}'><item id='${ROOM}'>${displayed}</item></items></event></message>`;
}

/** The user has read to the end of three messages. The first two are mentions that were not on the screen. */
async function afterSkipping() {
  const joined = await inRoom();
  const { link, room } = joined;
  room.history.atEnd = true;
  link.deliver(mention("1"), mention("2", "all='true'"), groupchat("3", "bob", "<body>hi</body>"));
  link.respond = (query) => {
    const after = Number(attr(query, "after"));
    const items = knownIn(query).map((id) => item(id, Number(id) <= after));
    return `<unread count='${Math.max(0, 3 - after)}'>${items.join("")}</unread>`;
  };
  room.unread.markAllRead();
  room.unread.publish();
  assert.deepEqual([room.unread.count, pending(room)], [0, ["1", "2"]]);
  return joined;
}

test("two devices that each show one mention clear both", async () => {
  const { link, room } = await afterSkipping();
  room.inbox.see("1");
  assert.deepEqual([room.inbox.hasSeen("1"), room.inbox.hasSeen("2"), room.inbox.hasSeen("9")], [true, false, false]);
  link.deliver(storedElsewhere("3", "<inbox><unseen id='1'/></inbox>"));
  await settle();
  assert.deepEqual([pending(room), room.inbox.unseen.size], [[], 0]);
});

test("another client's read position clears the mentions, unless it is outdated", async () => {
  const { link, room } = await afterSkipping();
  link.deliver(storedElsewhere("2"));
  await settle();
  assert.deepEqual([room.unread.position, pending(room)], ["3", ["1", "2"]]);
  room.unread.publish();
  link.deliver(storedElsewhere("4"));
  await settle();
  assert.deepEqual([room.unread.position, pending(room)], ["4", []]);
});

test("marking as unread on another device moves the position backwards", async () => {
  const { link, room } = await afterSkipping();
  link.deliver(storedElsewhere("1", "<inbox rewound='true'/>"));
  await settle();
  assert.deepEqual([room.unread.position, room.unread.count, pending(room)], ["1", 2, ["2"]]);
});

test("a retraction removes a mention only if it comes from the author or the room", async () => {
  const { link, room } = await afterSkipping();
  const retraction = (nick: string, id: string) =>
    groupchat(`by-${nick}`, nick, `<retract xmlns='${ns.RETRACT}' id='${id}'/>`);
  link.deliver(retraction("eve", "1"), retraction("bob", "2"));
  assert.deepEqual(pending(room), ["1"]);
  link.deliver(retraction("", "1"));
  assert.deepEqual([pending(room), room.inbox.unseen.size], [[], 0]);
});

test("an urgent message outlasts many mentions, and leaves when the user reacts", async () => {
  const { link, room } = await inRoom();
  link.deliver(groupchat("fire", "bob", `<body>Fire</body>${urgencyHeader().toString()}`));
  for (let id = 0; id < 60; id++) link.deliver(mention(String(id)));
  assert.deepEqual([room.inbox.count, pending(room).length, pending(room)[0]], [61, 51, "fire"]);
  link.deliver(
    groupchat("ack", "me", `<reactions xmlns='${ns.REACTIONS}' id='fire'><reaction>👍</reaction></reactions>`),
  );
  assert.equal(room.inbox.has("fire"), false);
});

test("deep counts cover each message once", async () => {
  const { link, room } = await inRoom();
  const starts: string[] = [];
  for (const last of ["5000", "5000", "5100"]) {
    link.respond = (query) => {
      if (!attr(query, "deep"))
        return `<unread count='1000' more='true' last='${last}'>${knownIn(query)
          .map((id) => item(id))
          .join("")}</unread>`;
      starts.push(attr(query, "after"));
      return `<unread last='${last}'>${attr(query, "after") ? "" : item("1")}</unread>`;
    };
    await room.unread.recount();
    assert.deepEqual(pending(room), ["1"]);
  }
  assert.deepEqual(starts, ["", "5000"]);
});

test("a mention shows its present text, live and after a reconnect", async () => {
  const { link, client, room } = await inRoom();
  const log = new Log();
  const message = log.write("bob", "@me deck 3", `<mention xmlns='${ns.NOTICE}' id='me'/>`);
  const texts = () => room.inbox.pending.map(({ entry }) => entry?.text);
  link.deliver(log.stanza(message.id), log.stanza(log.correct(message, "@me deck 4")));
  assert.deepEqual(texts(), ["@me deck 4"]);

  client.onOffline();
  log.correct(message, "@me deck 5");
  link.respond = () => `<unread>${item(message.id)}</unread>`;
  await Promise.all([room.enter(), link.acceptJoin()]);
  link.listen = (listener) => log.listen(listener);
  link.request = (type, to, query) => log.request(type, to, query);
  await room.inbox.load(room.inbox.pending);
  assert.deepEqual(texts(), ["@me deck 5"]);
});

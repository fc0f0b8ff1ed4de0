import assert from "node:assert/strict";
import { test } from "node:test";
import * as ns from "../src/xmpp/ns";
import { groupchat, inRoom, settle } from "./support";

/** Five messages are unread. The second and the fourth mention the user. */
async function withUnread() {
  const joined = await inRoom();
  const { link, room } = joined;
  room.history.atStart = room.history.atEnd = true;
  for (const id of [1, 2, 3, 4, 5]) {
    const mention = id % 2 === 0 ? `<mention xmlns='${ns.NOTICE}' id='me'/>` : "";
    link.deliver(groupchat(String(id), "bob", `<body>hi</body>${mention}`));
  }
  return joined;
}

test("reading a part lowers the count, and never moves the position backwards", async () => {
  const { unread } = (await withUnread()).room;
  unread.markReadUpTo("3");
  unread.markReadUpTo("1");
  assert.deepEqual([unread.position, unread.count, unread.first?.id], ["3", 2, "4"]);
  unread.markReadUpTo("5");
  assert.deepEqual([unread.position, unread.count], ["5", 0]);
});

test("only the mentions that the position has passed unseen become exceptions to it", async () => {
  const { inbox, unread } = (await withUnread()).room;
  unread.markReadUpTo("3");
  assert.deepEqual([[...inbox.unseen], inbox.count], [["2"], 2]);
});

test("a count during which the user reads on is discarded", async () => {
  const { link, room } = await withUnread();
  link.respond = () => {
    room.unread.markReadUpTo("1");
    return "<unread count='5' mentions='0' last='5'/>";
  };
  room.recount();
  await settle();
  assert.deepEqual([room.unread.count, room.inbox.count], [4, 2]);
});

test("a position before the window does not advance", async () => {
  const { history, unread } = (await withUnread()).room;
  history.atStart = false;
  Object.assign(unread, { position: "far-back", count: 400 });
  unread.markReadUpTo("5");
  assert.deepEqual([unread.position, unread.count], ["far-back", 400]);
});

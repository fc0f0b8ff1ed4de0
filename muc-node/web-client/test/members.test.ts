import assert from "node:assert/strict";
import { test } from "node:test";
import * as ns from "../src/xmpp/ns";
import { attr } from "../src/xmpp/stanza";
import { inRoom, presence, ROOM, settle } from "./support";

const member = (nick: string, id = nick) => `<member nick='${nick}' id='${id}' role='participant'/>`;

test("each author is requested once, and again after a change, at an interval that grows with the room", async (t) => {
  const { link, room } = await inRoom();
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  assert.ok(link.sent.some((stanza) => stanza.getChild("x")?.getChild("presence-on-request", ns.MEMBERS)));
  const requests: string[][] = [];
  let present = member("bob");
  link.respond = (request) => {
    requests.push(request.getChildren("nick").map((nick) => nick.getText()));
    return `<members present='1000' absent='5'>${present}</members>`;
  };
  await room.members.follow(["bob"]);
  await room.members.follow(["bob", "eve"]);
  link.deliver(`<message type='headline' from='${ROOM}'><changed xmlns='${ns.MEMBERS}'/></message>`);
  t.mock.timers.tick(9000);
  await room.members.follow(["bob", "eve"]);
  assert.deepEqual(requests, [["bob"], ["eve"]]);
  assert.equal(room.members.total, 1005);
  assert.ok(room.occupancy.occupants.has("bob"));

  present = "";
  t.mock.timers.tick(2000);
  await room.members.follow(["bob"]);
  assert.deepEqual([...room.occupancy.occupants.keys()], ["me"]);
});

test("a private message follows the person, and not an outdated nickname", async () => {
  const { link, client, room } = await inRoom();
  link.deliver(presence("bob"));
  const chat = client.privateChats.open(ROOM, "bob", "bob");
  for (const found of [member("Robert", "bob"), member("bob", "impostor")]) {
    link.respond = () => `<members>${found}</members>`;
    client.privateChats.send(room, chat, "secret");
    await settle();
  }
  const recipients = link.sent.filter((stanza) => stanza.is("message")).map((stanza) => attr(stanza, "to"));
  assert.deepEqual(recipients, [`${ROOM}/Robert`]);
  assert.equal(chat.failed.length, 1);
});

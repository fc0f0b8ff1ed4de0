import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "ltx";
import type { Room } from "../src/state/room";
import { mentionSplitter, partialName } from "../src/text/mentions";
import type { RoomInfo } from "../src/xmpp/discovery";
import { parseEntry } from "../src/xmpp/entry";
import * as ns from "../src/xmpp/ns";
import { type Draft, textContent } from "../src/xmpp/outgoing";
import { attr } from "../src/xmpp/stanza";
import { groupchat, inRoom, ROOM } from "./support";

const mention = (attributes: string) => `<mention xmlns='${ns.NOTICE}' ${attributes}/>`;
const PEOPLE = Object.entries({
  "ez@example": "Émile",
  "tb@example": "Tina Berg",
  "sam@example": "Sam",
  "sam@ship": "Sam",
}).map(([jid, name]) => ({ jid, name, site: "" }));

async function inRoomThat(showsAddresses: boolean) {
  const joined = await inRoom();
  joined.room.info = { showsAddresses } as RoomInfo;
  joined.room.history.atEnd = true;
  return joined;
}

function chooseAll(room: Room, typed: string) {
  const suggested = room.mentions.suggest(typed, PEOPLE);
  return suggested.map((person) => room.mentions.choose(person, suggested));
}

const referencesOf = (room: Room, draft: Draft) =>
  textContent(ROOM, room.mentions.attach(draft))
    .filter((element) => element.is("reference"))
    .map((element) => ["begin", "end", "uri"].map((name) => attr(element, name)).join(" "));

test("only the ranges that the room reports are styled", () => {
  const body = "<body>🎉 @john.doe *@john* @john@ship @john</body>";
  const ranges = mention("id='a' begin='13' end='18'") + mention("id='b' begin='20' end='30'") + mention("jid='c@d'");
  const { text, mentioned = [] } = parseEntry(parse(groupchat("1", "bob", body + ranges)), 0);
  const parts = text.split("*").flatMap(mentionSplitter(text, mentioned));
  const shown = parts.map((part) => (part.mention ? `[${part.text}]` : part.text)).join("");
  assert.equal(shown, "🎉 @john.doe [@john] [@john][@ship] @john");
});

test("the user's name counts only if the room attributes it to the user", async () => {
  const { link, room } = await inRoomThat(true);
  const counts = ["", mention("jid='me@ship'"), mention("jid='me@example'"), mention("id='me'")].map((decision, id) => {
    link.deliver(groupchat(String(id), "bob", `<body>@me</body>${decision}`));
    return room.unread.mentions;
  });
  assert.deepEqual(counts, [0, 0, 1, 2]);
});

test("a correction that adds a mention counts once, and can be read", async () => {
  const { link, room } = await inRoomThat(true);
  const correction = `<body>@me</body><replace xmlns='${ns.CORRECT}' id='sent-1'/>`;
  link.deliver(
    groupchat("1", "bob", "<body>@em</body>"),
    groupchat("2", "bob", correction + mention("id='me'")),
    groupchat("3", "bob", correction + mention("id='me' repeated='true'")),
  );
  assert.equal(room.unread.mentions, 1);
  room.unread.markAllRead();
  assert.equal(room.unread.position, "2");
});

test("completion ignores accents, and continues after a space", async () => {
  const { room } = await inRoomThat(true);
  for (const [text, expected] of Object.entries({
    "@emi": ["@Émile"],
    "@sam and @tina ": ["@Tina Berg"],
    "请@tina b": ["@Tina Berg"],
    "@tb": ["@Tina Berg"],
    "@Tina Berg ": [],
  })) {
    assert.deepEqual(chooseAll(room, partialName(text)?.slice(1) ?? ""), expected, text);
  }
  for (const text of ["sam@ship", "meet @ noon"]) assert.equal(partialName(text), undefined);
});

test("each chosen namesake gets a reference to the account", async () => {
  const { room } = await inRoomThat(true);
  assert.deepEqual(chooseAll(room, "sam"), ["@Sam", "@Sam (ship)"]);
  assert.deepEqual(referencesOf(room, { text: "🎉 @Sam (ship), @Sam, @Sam.Lee" }), [
    "3 13 xmpp:sam@ship",
    "16 19 xmpp:sam@example",
  ]);
  assert.deepEqual(referencesOf(room, { text: "@Sam" }), []);
});

test("an edit and a reply name the same account as their original", async () => {
  const { link, room } = await inRoomThat(true);
  link.deliver(
    groupchat("1", "me", `<body>@Sam</body>${mention("jid='sam@ship' begin='0' end='4'")}`),
    groupchat("2", "Sam", `<body>Yes?</body><author xmlns='${ns.NOTICE}' jid='sam@ship'/>`),
  );
  assert.deepEqual(referencesOf(room, { text: "Hi @Sam", replaces: "sent-1" }), ["4 7 xmpp:sam@ship"]);
  assert.deepEqual(referencesOf(room, { text: "Tea", reply: { id: "2", nick: "Sam" } }), ["0 3 xmpp:sam@ship"]);
});

test("completion in an anonymous room neither matches nor sends an address", async () => {
  const { room } = await inRoomThat(false);
  assert.deepEqual(chooseAll(room, "tb"), []);
  assert.deepEqual(referencesOf(room, { text: chooseAll(room, "tina").join() }), [`1 10 xmpp:${ROOM}/Tina%20Berg`]);
});

// The client shows the room's set of alerts, and changes it through the outbox.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "ltx";
import { isEvent, isPage, parseEntry } from "../src/xmpp/entry";
import { Failure } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { urgencyHeader } from "../src/xmpp/outgoing";
import { attr, type Element } from "../src/xmpp/stanza";
import { groupchat, inRoom, memory, ROOM, settle } from "./support";

const URGENT = urgencyHeader().toString();
const element = (name: string, attributes = "scope='s'") => `<${name} xmlns='${ns.ALERTS}' ${attributes}/>`;
const page = groupchat("1", "hook", `<body>Down</body>${element("firing")}${URGENT}`);

/** The room's response, if its alerts are in these states. */
function listing(query: Element, states: string[], attributes = "") {
  const counts = ["paging", "acknowledged", "quiet"].map(
    (one) => `${one}='${states.filter((it) => it === one).length}'`,
  );
  const rows = states.map((state, id) => `<alert id='${id}' state='${state}' ${attributes}/>`);
  const shown = rows.slice(Number(attr(query, "offset"))).slice(0, Math.min(200, Number(attr(query, "max"))));
  return `<alerts ${counts.join(" ")}>${shown.join("")}</alerts>`;
}

async function pagedRoom(states = ["paging"], backend = memory()) {
  const joined = await inRoom(backend);
  const { link, room } = joined;
  const requests: Element[] = [];
  link.respond = (query) => {
    if (query.name !== "alerts") return `<unread>${states.length > 0 ? "<alerts/>" : ""}</unread>`;
    requests.push(query);
    return listing(query, states);
  };
  room.history.atEnd = true;
  link.deliver(page);
  await room.alerts.load();
  return { ...joined, states, requests };
}

test("an alert stays urgent although its room is read, until a colleague acknowledges it", async () => {
  const { link, client, room, states } = await pagedRoom();
  room.unread.markAllRead();
  room.clearInbox();
  assert.deepEqual([client.urgentCount, client.inboxCount, room.notifier.isSettled("1")], [1, 0, false]);
  states[0] = "acknowledged";
  link.deliver(groupchat("2", "bob", element("acknowledged")));
  assert.equal(room.notifier.isSettled("1"), false, "the list is outdated");
  await room.alerts.load();
  assert.deepEqual([client.urgentCount, room.alerts.open, room.notifier.isSettled("1")], [0, 1, true]);
  assert.equal(room.notifier.isSettled("unknown", Date.now() + 1), false, "the page is newer than the list");
});

test("a count reveals the alerts that have fired or ended while the client was offline", async () => {
  const { link, client, room, states } = await pagedRoom([]);
  for (const expected of [["paging", "quiet"], []]) {
    client.onOffline();
    states.splice(0, states.length, ...expected);
    await Promise.all([room.enter(), link.acceptJoin()]);
    await room.alerts.load();
    assert.equal(room.alerts.open, expected.length);
  }
});

test("a list stays outdated after a failure, and the next tick loads it", async () => {
  const { link, client, room, states } = await pagedRoom([]);
  const { respond } = link;
  link.respond = () => {
    throw new Failure("resource-constraint", "", true);
  };
  states.push("paging");
  link.deliver(groupchat("2", "hook", element("firing")));
  await room.alerts.load();
  assert.equal(room.alerts.isOutdated, true);
  link.respond = respond;
  client.tick();
  await settle();
  await room.alerts.load();
  assert.deepEqual([room.alerts.isOutdated, room.alerts.urgentCount], [false, 1]);
});

test("a storm causes one request, and further rows are read in pages", async () => {
  const { link, room, requests } = await pagedRoom(Array<string>(500).fill("paging"));
  for (let id = 2; id < 400; id++) link.deliver(groupchat(String(id), "hook", element("firing")));
  await room.alerts.load();
  assert.deepEqual([requests.length, room.unread.count, room.history.messages.length], [2, 1, 1]);
  room.alerts.show(520);
  await room.alerts.load();
  assert.deepEqual([requests.length, room.alerts.listing.rows.length], [5, 500]);
});

test("an urgent message counts once, and not for its author", async () => {
  for (const [author, expected] of [
    ["bob", 1],
    ["me", 0],
  ] as const) {
    const { link, client, room } = await inRoom();
    link.respond = (query) => listing(query, ["paging"], `urgent='true' message='u' author='${author}'`);
    link.deliver(groupchat("u", author, `<body>Fire</body>${URGENT}${element("urgent", "id='0'")}`));
    await room.alerts.load();
    assert.deepEqual([client.urgentCount, client.inboxCount], [expected, 0]);
  }
});

test("a mark outlasts a reload while offline, and a refusal keeps it for the user", async () => {
  const backend = memory();
  const first = await pagedRoom(["paging"], backend);
  first.client.onOffline();
  first.room.send({ text: "", mark: { kind: "closed", scopes: ["a", "b"], label: "2 alerts" } });
  assert.equal(first.room.outbox.marks.length, 1);

  const { link, room } = await inRoom(backend);
  const sent = link.sent.find((stanza) => stanza.getChild("closed", ns.ALERTS));
  assert.deepEqual(
    sent?.getChildren("closed").map((mark) => attr(mark, "scope")),
    ["a", "b"],
  );
  link.deliver(`<message type='error' from='${ROOM}' id='${attr(sent, "id")}'><error><forbidden/></error></message>`);
  assert.deepEqual(
    room.outbox.marks.map(({ held }) => held?.condition),
    ["forbidden"],
  );
});

test("a person outside the room follows the alert that names them", async ({ mock }) => {
  const { link, client } = await inRoom();
  const other = "other@rooms.example";
  const states = ["paging"];
  link.respond = (query) => {
    const forwarded = `<forwarded>${page.replaceAll(ROOM, other)}</forwarded>`;
    const result = `<result xmlns='${ns.MAM}' queryid='${attr(query, "queryid")}'>${forwarded}</result>`;
    if (query.is("query", ns.MAM)) link.deliver(`<message from='${other}'>${result}</message>`);
    return attr(query, "scope") === "s" ? listing(query, states) : "<empty/>";
  };
  await client.outsideMentions.receive(other, "1", false);
  assert.deepEqual([client.urgentCount, client.inboxCount], [1, 0]);
  states[0] = "resolved";
  mock.timers.enable({ apis: ["Date"], now: Date.now() + 6000 });
  client.tick();
  await settle();
  assert.deepEqual([client.urgentCount, client.outsideMentions.plain[0]?.alerts?.hasEnded], [0, true]);
});

test("a message about alerts that the room does not track is plain", () => {
  const entry = (more: string) => parseEntry(parse(groupchat("1", "hook", `<body>Down</body>${URGENT}${more}`)), 0);
  const untracked = entry(element("firing", ""));
  assert.deepEqual([isPage(untracked), untracked.isCard], [false, undefined]);
  assert.equal(isPage(entry(element("firing", "") + element("urgent", "id='0'"))), true);
});

test("a hand-over updates the person on call, also without its message, and cannot be edited", async () => {
  const { link, room } = await inRoom();
  room.history.atEnd = true;
  link.respond = () => "<alerts pageable='2'><on-call nick='me' own='true'/></alerts>";
  link.deliver(groupchat("1", "me", `<body>me is on call.</body>${element("on-call", "v='1' nick='me'")}`));
  await room.alerts.load();
  assert.deepEqual(room.alerts.listing.onCall, { nick: "me", isOwn: true, isPageable: true });
  assert.equal(room.lastOwnMessage, undefined);

  link.respond = () => "<alerts pageable='0'><on-call nick='Tina' pageable='false'/></alerts>";
  link.deliver(`<message type='groupchat' from='${ROOM}'>${element("on-call", "v='2' nick='Tina'")}</message>`);
  await room.alerts.load();
  assert.deepEqual(room.alerts.listing.onCall, { nick: "Tina", isOwn: false, isPageable: false });
  assert.equal(room.alerts.listing.pageable, 0);
  assert.deepEqual(room.history.messages.map(isEvent), [true]);
});

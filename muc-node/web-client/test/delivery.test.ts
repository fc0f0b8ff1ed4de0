import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "ltx";
import type { Alert } from "../src/text/alert";
import { NORMAL_CONFIRMATION_MS, RENEW_INTERVAL_MS, SLOW_CONFIRMATION_MS } from "../src/state/delivery";
import { Failure } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { urgencyHeader } from "../src/xmpp/outgoing";
import { attr } from "../src/xmpp/stanza";
import { groupchat, inRoom, ROOM } from "./support";

const delivery = (site: string) =>
  `<delivery xmlns='${ns.DELIVERY}'><item id='m0'/><site domain='ship' ${site}/></delivery>`;

async function afterSending(count = 1) {
  const { link, room } = await inRoom();
  room.history.atEnd = true;
  for (let index = 0; index < count; index++) link.deliver(groupchat(`m${index}`, "me", "<body>hi</body>"));
  link.deliver(groupchat("other", "bob", "<body>hi</body>"));
  const requests: string[][] = [];
  link.respond = (payload) => {
    requests.push(payload.getChildren("item").map((item) => attr(item, "id")));
    return "<empty/>";
  };
  const markAt = (now: number) => {
    room.delivery.follow(room.ownMessages, now);
    return room.lastOwnMessage && room.delivery.of(room.lastOwnMessage).mark;
  };
  markAt(0);
  return { link, room, requests, markAt, report: (site: string) => room.delivery.receive(parse(delivery(site)), 0) };
}

test("the mark shows a fault at once, and an ordinary wait only when it gets long", async () => {
  for (const [site, expected] of [
    ["state='waiting'", "none underway delayed"],
    ["state='waiting' wait='600'", "delayed delayed delayed"],
    ["state='waiting' link='unreachable'", "delayed delayed delayed"],
    ["state='withheld'", "failed failed failed"],
    ["state='waiting' link='idle'", "none none none"],
    ["state='stored' file='waiting'", "none underway delayed"],
    ["state='stored' file='missing'", "failed failed failed"],
    ["state='stored' file='on-request'", "none none none"],
    ["state='stored' file='link'", "none none none"],
    ["state='unknown'", "none none none"],
    ["state='stored' link='unreachable'", "none none none"],
  ] as const) {
    const { report, markAt } = await afterSending();
    report(site);
    const marks = [0, NORMAL_CONFIRMATION_MS, SLOW_CONFIRMATION_MS].map((now) => markAt(now) ?? "none");
    assert.equal(marks.join(" "), expected, site);
  }
});

test("the mark outlasts the outage, and only the room can end it", async () => {
  const { link, report, markAt } = await afterSending();
  const stored = (from: string) => `<message type='headline' from='${from}'>${delivery("state='stored'")}</message>`;
  report("state='waiting' link='unreachable'");
  report("state='waiting'");
  link.deliver(stored(`${ROOM}/bob`));
  assert.equal(markAt(1), "delayed");
  link.deliver(stored(ROOM));
  assert.equal(markAt(2), undefined);
});

test("a watch is renewed periodically and after a reconnect, until the newest version is stored", async () => {
  const { link, room, requests, report, markAt } = await afterSending();
  markAt(1);
  markAt(RENEW_INTERVAL_MS);
  report("state='stored'");
  markAt(2 * RENEW_INTERVAL_MS);
  link.deliver(groupchat("edit", "me", `<body>ho</body><replace xmlns='${ns.CORRECT}' id='sent-m0'/>`));
  markAt(2 * RENEW_INTERVAL_MS);
  room.interrupt(Failure.offline());
  markAt(2 * RENEW_INTERVAL_MS);
  assert.deepEqual(requests, [["m0"], ["m0"], ["edit"], ["edit"]]);
});

test("messages beyond the limit of one request follow in the next", async () => {
  const { requests, markAt } = await afterSending(66);
  markAt(1);
  assert.deepEqual([requests[0]?.length, requests[1]], [64, ["m0", "m1"]]);
});

test("an urgent message notifies and counts like a mention", async () => {
  const { link, client, room } = await inRoom();
  const alerts: Alert[] = [];
  client.onAlert = (alert) => alerts.push(alert);
  link.deliver(
    groupchat("a", "bob", "<body>Lunch</body>"),
    groupchat("b", "bob", `<body>Fire</body>${urgencyHeader().toString()}`),
  );
  const expected = { room: ROOM, message: "b", title: "Urgent · bob in lobby", text: "Fire", urgent: true };
  assert.deepEqual(alerts, [{ ...expected, styled: true, pushed: true }]);
  assert.deepEqual([room.unread.mentions, room.inbox.has("b")], [1, true]);
});

test("an urgent message with @name wakes only that person", async () => {
  const { link, client } = await inRoom();
  const titles: string[] = [];
  client.onAlert = ({ title }) => titles.push(title);
  client.preferences.dnd = true;
  const page = (id: string, text: string, mention: string) =>
    groupchat(
      id,
      "bob",
      `<body>${text}</body>${urgencyHeader().toString()}<mention xmlns='urn:warren:fmuc:0' begin='0' ${mention}/>`,
    );
  link.deliver(
    page("a", "@ann fire", "jid='ann@example' end='4'"),
    page("b", "@me fire", "jid='me@example' end='3'"),
    page("c", "Ann is overboard", "jid='ann@example' end='3'"),
  );
  assert.deepEqual(titles, ["Urgent for you · bob in lobby", "Urgent · bob in lobby"]);
});

test("the user's own deletion, moderation or reaction has a mark, and that of another person has none", async () => {
  const retract = (id: string, by = "") =>
    `<retract xmlns='${ns.RETRACT}' id='${id}'>${by && `<moderated xmlns='${ns.MODERATE}'><occupant-id xmlns='${ns.OCCUPANT_ID}' id='${by}'/></moderated>`}</retract>`;
  const withdrawal = `<reactions xmlns='${ns.REACTIONS}' id='other'/>`;
  for (const [nick, content, expected] of [
    ["me", retract("m0"), ["m0 deletion"]],
    ["", retract("other", "me"), ["other deletion"]],
    ["me", withdrawal, ["other reaction"]],
    ["", retract("m0", "bob"), []],
    ["bob", withdrawal, []],
  ] as const) {
    const { link, room, markAt } = await afterSending();
    link.deliver(groupchat("change", nick, content));
    markAt(0);
    room.delivery.receive(parse(delivery("state='waiting' link='unreachable'").replace("m0", "change")), 0);
    const marked = room.history.messages.filter((message) => room.delivery.of(message).mark);
    assert.deepEqual(
      marked.map((message) => `${message.id} ${room.delivery.of(message).subject}`),
      expected,
    );
  }
});

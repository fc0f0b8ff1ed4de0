// Bytes on the network, the size of the DOM, and the cost of drawing.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "./site.mjs";
import { bot, device, hq, options, ship, tab, test } from "./world.mjs";

/** @type {(count: number, first?: number) => string[]} */
const numbered = (count, first = 0) => Array.from({ length: count }, (_, index) => String(first + index));

/**
 * @param {import("./world.mjs").User} user
 * @param {(stanza: string) => void} listener Receives the stanzas of both directions.
 */
async function watchStanzas(user, listener) {
  const protocol = await user.page.createCDPSession();
  await protocol.send("Network.enable");
  protocol.on("Network.webSocketFrameSent", ({ response }) => listener(response.payloadData));
  protocol.on("Network.webSocketFrameReceived", ({ response }) => listener(response.payloadData));
  return protocol;
}

/** @type {(reader: import("./bot.mjs").Bot, room: string) => Promise<void>} */
function bookmark(reader, room) {
  const item = `<item id='${room}'><conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/></item>`;
  return reader.exchange(
    `<iq type='set' id='add'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>${item}</publish></pubsub></iq>`,
    "result",
  );
}

/** @type {(user: import("./world.mjs").User, rooms: number, text?: string) => Promise<unknown>} */
const waitForCounts = (user, rooms, text = "") =>
  until("all rooms have their counts", async () => {
    return (await user.texts(".lists .count")).filter((count) => !text || count === text).length === rooms;
  });

// Only the full browser checks whether the client can be installed.
test("a first visit takes at most 130 KB until the user can write", async () => {
  const guest = await tab("about:blank");
  ship.web.bytes = 0;
  await guest.joinAsGuest(ship.url, "Newcomer");
  await guest.waitFor(".edge", "no earlier messages");
  await guest.page.evaluate(() => navigator.serviceWorker.ready);
  console.log(`first visit: ${ship.web.bytes} bytes`);
  assert.ok(ship.web.bytes <= 130_000);
  assert.equal(await guest.page.$("[aria-label='Attach files']"), null, "this site allows no uploads by guests");

  const protocol = await guest.page.createCDPSession();
  const { installabilityErrors } = await protocol.send("Page.getInstallabilityErrors");
  assert.deepEqual(
    installabilityErrors.filter(({ errorId }) => errorId !== "in-incognito"),
    [],
  );
}, "chromium");

test("a return visit takes at most 1.5 KB for each room until all marks are right", async () => {
  const rooms = numbered(options.thorough ? 100 : 20).map((number) => ship.room(`busy-${number}`));
  const writer = await bot("bob", ship);
  const reader = await bot("vera", ship);
  const user = await tab(ship.url);
  await user.logIn("vera");
  await user.page.evaluate(() => navigator.serviceWorker.ready);
  await user.page.goto("about:blank");
  for (const room of rooms) {
    await writer.join(room, "Bob");
    await Promise.all([writer.say(room, ...numbered(100)), bookmark(reader, room)]);
  }

  // The client joins the rooms after the marks, so the relay's total would depend on the timing of this test.
  let bytes = 0;
  let counts = 0;
  const protocol = await watchStanzas(user, (stanza) => {
    if (counts < rooms.length) bytes += Buffer.byteLength(stanza);
    if (/<unread .*count=.100/.test(stanza)) counts++;
  });
  protocol.on("Network.loadingFinished", ({ encodedDataLength }) => (bytes += encodedDataLength));
  await user.page.goto(`${ship.url}/chat#room=${ship.room("unlisted")}`);
  await waitForCounts(user, rooms.length, "100");
  console.log(`return visit with ${rooms.length} rooms: ${bytes} bytes`);
  assert.ok(counts >= rooms.length && bytes <= rooms.length * 1500);
});

test("the inbox finds a mention 5,000 messages back in 100 rooms, within 150 KB without the joins", async () => {
  const rooms = numbered(100).map((number) => ship.room(`busy-${number}`));
  const writer = await bot("bob", ship);
  const reader = await bot("vera", ship);
  const user = await device("vera", ship);
  await user.page.evaluate(() => navigator.serviceWorker.ready);
  await user.page.goto("about:blank");
  for (const room of rooms) {
    await writer.join(room, "Bob");
    await Promise.all([writer.say(room, ...numbered(50)), bookmark(reader, room)]);
  }
  const busiest = ship.room("busy-57");
  await writer.say(busiest, "@vera, the pump is leaking");
  for (let first = 0; first < 5000; first += 1000) await writer.say(busiest, ...numbered(1000, first));

  let last = Date.now();
  let bytes = 0;
  let counts = 0;
  let siteRequests = 0;
  // As above, until all rooms have their counts. All traffic with the room of the mention is added.
  const protocol = await watchStanzas(user, (stanza) => {
    last = Date.now();
    if (counts < rooms.length || stanza.includes(busiest)) bytes += Buffer.byteLength(stanza);
    if (/<unread .*count=/.test(stanza)) counts++;
    if (/type=.get.*<sites /.test(stanza) && stanza.includes("busy-")) siteRequests++;
  });
  protocol.on("Network.loadingFinished", ({ encodedDataLength }) => (bytes += encodedDataLength));
  ship.web.bytes = 0;
  await user.page.goto(`${ship.url}/chat#page=inbox`);
  await user.waitFor(".result", "the pump is leaking");
  await waitForCounts(user, rooms.length);
  await until("the client has joined all rooms", () => Date.now() - last > 2500);
  console.log(`return visit to the inbox: ${bytes} bytes, and ${ship.web.bytes} with all joins`);
  assert.ok(counts >= rooms.length && bytes <= 150_000);
  assert.equal(siteRequests, 0, "these rooms are on one site");
  await user.waitFor("title", "(1)");
  await user.press(".result");
  assert.ok(await (await user.waitFor("article.linked", "the pump is leaking")).isIntersectingViewport());
  await user.waitForNo("title", "(1)");
});

test("scrolling through a long archive shows every message in order, and keeps the DOM bounded", async () => {
  const total = options.thorough ? 50_000 : 1000;
  const room = hq.room("long");
  const erin = await bot("erin");
  await erin.join(room, "Erin");
  for (let first = 0; first < total; first += 1000) await erin.say(room, ...numbered(1000, first));
  const alice = await device("alice");
  await alice.join(room);
  await alice.waitForMessage(String(total - 1));

  let maxNodes = 0;
  for (let oldest = total; oldest > 0;) {
    await alice.page.waitForFunction(
      (previous) => {
        if (Number(document.querySelector("article .text")?.textContent) < previous) return true;
        document.querySelector(".transcript")?.scrollTo(0, 0);
      },
      { polling: 20 },
      oldest,
    );
    const { shown, nodes } = await alice.page.evaluate(() => ({
      shown: [...document.querySelectorAll("article .text")].map((text) => text.textContent),
      nodes: document.querySelectorAll("*").length,
    }));
    assert.ok(shown.includes(String(oldest - 1)), "no message is skipped");
    // The Rust test ends a script that is silent for minutes.
    if (oldest % 5000 < 100) console.log(`scrolled back to message ${oldest}`);
    oldest = Number(shown[0]);
    assert.deepEqual(shown, numbered(shown.length, oldest));
    maxNodes = Math.max(maxNodes, nodes);
  }
  console.log(`${total} messages: at most ${maxNodes} elements`);
  assert.ok(maxNodes < 3000);
  await alice.press(".jump");
  assert.ok(await (await alice.waitFor("article .text", String(total - 1))).isIntersectingViewport());
});

test("rejoining a crowded room after 20 changes takes at most 15 KB with the login", async () => {
  const room = ship.room("crowd");
  const host = await bot("bob", ship);
  await host.join(room, "Bob");
  await host.say(room, "Welcome");
  // The full list of even the smaller crowd exceeds the limit.
  const accounts = numbered(options.thorough ? 20 : 2);
  const crowd = [];
  for (const seat of numbered(options.thorough ? 50 : 30)) {
    const arrivals = accounts.map(async (account) => {
      const member = await bot(`crowd${account}`, ship);
      await member.join(room, `Person ${account}-${seat}`);
      return member;
    });
    crowd.push(...(await Promise.all(arrivals)));
  }
  const user = await device("yara", ship);

  let isRead = false;
  await watchStanzas(user, (stanza) => (isRead ||= /pubsub#event.*<displayed/.test(stanza)));
  await user.join(room);
  await until("the read position is stored", () => isRead);
  // In a focused tab, a timer would decide whether storing the next read position falls within the measurement.
  await user.page.evaluate(() => (document.hasFocus = () => false));

  ship.web.cut();
  await user.waitFor("[data-connection=connecting]");
  for (const member of crowd.splice(0, 19)) await member.exchange("</stream:stream>", "</stream:stream>");
  await host.say(room, "Goodbye");
  ship.web.bytes = 0;
  ship.web.restore();
  await user.waitForMessage("Goodbye");
  await user.waitFor(".people", `${crowd.length + 2} people`);
  console.log(`reconnect to ${crowd.length + 2} people: ${ship.web.bytes} bytes`);
  assert.ok(ship.web.bytes <= 15_000);

  await user.press(".people");
  await user.waitFor(".person", "Bob");
  await user.fill(".people-list input", "person 1-29");
  await user.waitForNo(".person", "Bob");
  assert.deepEqual(await user.texts(".person .author"), ["Person 1-29"]);
});

/** The client draws a burst of stanzas once. With this pause, it draws each. */
const STANZA_INTERVAL_MS = 60;

test("a stanza costs the same with 300 messages shown as with 30", async () => {
  const [few, many, other] = [hq.room("few"), hq.room("many"), hq.room("other")];
  const [erin, alice] = await Promise.all([bot("erin"), device("alice")]);
  for (const room of [few, many, other]) await erin.join(room, "Erin");
  await erin.say(other, "Welcome");
  await erin.say(few, ...numbered(30));
  await erin.say(many, ...numbered(300));
  for (const room of [other, few, many]) await alice.join(room);
  const protocol = await alice.page.createCDPSession();

  /** @type {(room: string, messages: number) => Promise<void>} */
  const show = async (room, messages) => {
    await alice.open(room);
    await alice.page.waitForFunction(
      (count) => {
        document.querySelector(".transcript")?.scrollTo(0, 0);
        return document.querySelectorAll("article").length >= count;
      },
      { polling: 50 },
      messages,
    );
    await alice.page.$eval(".transcript", (box) => box.scrollTo(0, box.scrollHeight));
    // The caret's blinking, and the requests that follow an opening, are no cost of a stanza.
    await alice.page.focus(".transcript");
    await sleep(2500);
  };
  /**
   * The cost of one message to `target`, by a meter that returns its count since the last reading.
   * @type {(meter: () => Promise<number>, target: string, stanzas: number) => Promise<number>}
   */
  const costOf = async (meter, target, stanzas) => {
    await meter();
    for (const text of numbered(stanzas)) {
      await erin.say(target, `News ${text}`);
      await sleep(STANZA_INTERVAL_MS);
    }
    return (await meter()) / stanzas;
  };
  /** @type {(meter: () => Promise<number>, stanzas: number) => Promise<[number, number]>} */
  const compare = async (meter, stanzas) => {
    await show(few, 30);
    const base = await costOf(meter, other, stanzas);
    await show(many, 300);
    return [base, await costOf(meter, other, stanzas)];
  };

  if (options.thorough) {
    await protocol.send("Performance.enable", { timeDomain: "threadTicks" });
    let previous = 0;
    const milliseconds = async () => {
      const { metrics } = await protocol.send("Performance.getMetrics");
      const start = previous;
      previous = 1000 * Number(metrics.find(({ name }) => name === "TaskDuration")?.value);
      return previous - start;
    };
    // The first round warms up the compiler.
    await compare(milliseconds, 50);
    const ratios = [];
    for (let round = 0; round < 3; round++) {
      const [base, loaded] = await compare(milliseconds, 100);
      console.log(`a stanza of another room: ${base.toFixed(2)} ms with 30 messages, ${loaded.toFixed(2)} ms with 300`);
      ratios.push(loaded / base);
    }
    const median = Number(ratios.sort((a, b) => a - b)[1]);
    console.log(`median ratio of the main thread's time: ${median.toFixed(2)}`);
    assert.ok(median <= 1.3);
  }

  // Unlike time, the number of function calls does not depend on the machine's load.
  await protocol.send("Profiler.enable");
  await protocol.send("Profiler.startPreciseCoverage", { callCount: true });
  await alice.page.reload();
  const calls = async () => {
    const { result } = await protocol.send("Profiler.takePreciseCoverage");
    return result.flatMap(({ functions }) => functions).reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), 0);
  };
  const [base, loaded] = await compare(calls, 30);
  console.log(`a stanza of another room: ${Math.round(base)} calls with 30 messages, ${Math.round(loaded)} with 300`);
  assert.ok(base > 0 && loaded <= 1.3 * base);

  // Drawing a message formats its time.
  const drawn = await alice.page.evaluateHandle(() => {
    const record = { times: 0 };
    const { get } = Object.getOwnPropertyDescriptor(Intl.DateTimeFormat.prototype, "format") ?? {};
    Object.defineProperty(Intl.DateTimeFormat.prototype, "format", {
      get() {
        record.times++;
        return get?.call(this);
      },
    });
    return record;
  });
  await erin.say(many, "One more");
  await alice.waitForMessage("One more");
  const { times } = await drawn.jsonValue();
  console.log(`a message in the open room formats ${times} times`);
  assert.ok(times > 0 && times < 20);
});

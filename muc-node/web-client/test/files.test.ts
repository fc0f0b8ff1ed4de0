import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse } from "ltx";
import { FileWatch, MAX_POLL_INTERVAL_MS, MIN_POLL_INTERVAL_MS } from "../src/state/files";
import { CACHE_PREFIX } from "../src/state/store";
import { MAX_CHOSEN_FILES } from "../src/state/uploads";
import { describe, summaryOf } from "../src/text/format";
import { parseAttachments, pathOf } from "../src/xmpp/files";
import { Failure } from "../src/xmpp/link";
import * as ns from "../src/xmpp/ns";
import { attr, xml } from "../src/xmpp/stanza";
import { groupchat, inRoom, memory, ROOM, settle } from "./support";

const ID = "ab".repeat(20);
const urlOf = (name: string, host = "chat.example") => `https://${host}/files/${ID}/${name}`;
const fileOf = (name: string, size = 10) => new File([new Uint8Array(size)], name);
const post = (nick: string) =>
  groupchat(
    "m",
    nick,
    `<body>Look\n${urlOf("a%20b.png")}</body><file xmlns='${ns.FILES}' id='${ID}' url='${urlOf("a%20b.png")}'/>`,
  );
const edit = (nick: string, body: string) =>
  groupchat("e", nick, `<body>${body}</body><replace xmlns='${ns.CORRECT}' id='sent-m'/>`);

async function withUploads(backend = memory()) {
  const world = await inRoom(backend);
  const { link, client, room } = world;
  client.account.upload = { maxBytes: 2048 };
  room.history.atEnd = true;
  let slots = 0;
  link.respond = (request) =>
    request.is("request", ns.UPLOAD)
      ? `<slot><put url='https://chat.example/put?slot=${++slots}'/><get url='${urlOf(attr(request, "filename"))}'/></slot>`
      : "<empty/>";
  const send = async (...names: string[]) => {
    room.uploads.choose(names.map((name) => fileOf(name)));
    room.uploads.send({ text: "Look" });
    await settle();
    return room.uploads.items[0] ?? assert.fail("nothing is queued");
  };
  const finish = (index: number) => settle(world.files.puts[index]?.resolve());
  return { ...world, send, finish, bodies: () => link.sent.flatMap((stanza) => stanza.getChildText("body") ?? []) };
}

test("files are posted in order after their uploads, and the caption is a message before the first", async () => {
  const { link, files, send, finish, bodies } = await withUploads();
  const first = await send("a", "b");
  files.puts[0]?.progress(4);
  assert.deepEqual([files.puts.length, first.sentBytes, bodies()], [1, 4, []]);
  await finish(0);
  await finish(1);
  assert.deepEqual(bodies(), ["Look", urlOf("a"), urlOf("b")]);
  assert.equal(link.sent.at(-1)?.getChild("x", ns.OOB)?.getChildText("url"), urlOf("b"));
});

test("the body of a file that is a reply is only its link", async () => {
  const { room, link, finish, bodies } = await withUploads();
  room.uploads.choose([fileOf("a")]);
  await settle(room.uploads.send({ text: "", reply: { id: "m", nick: "bob" } }));
  await finish(0);
  assert.deepEqual([bodies(), link.sent.at(-1)?.getChild("reply", ns.REPLY)?.attrs.id], [[urlOf("a")], "m"]);
});

test("a refusal names the file and the limit, and keeps the other files", async () => {
  const { uploads } = (await withUploads()).room;
  assert.match(
    uploads.choose([fileOf("big", 2049), fileOf("fits", 2048), fileOf("void", 0)]),
    /big.*2\sKiB.*void.*empty/,
  );
  assert.deepEqual(
    uploads.chosen.map(({ name }) => name),
    ["fits"],
  );
  assert.match(uploads.choose(Array.from({ length: MAX_CHOSEN_FILES }, () => fileOf("x"))), /at most 10 files/);
  assert.equal(uploads.chosen.length, MAX_CHOSEN_FILES);
});

test("a failed upload lets the next one pass, and is retried with a new slot", async () => {
  const { room, files, send, finish, bodies } = await withUploads();
  const first = await send("a", "b");
  await settle(files.puts[0]?.reject(new Failure("refused", "your quota is 1 MiB")));
  await finish(1);
  assert.equal(describe(first.error), "Your quota is 1 MiB.");
  await settle(room.uploads.retry(first));
  await finish(2);
  assert.equal(files.puts[2]?.path, "/put?slot=3");
  assert.deepEqual(bodies(), [urlOf("b"), "Look", urlOf("a")]);
});

test("cancelling or leaving posts nothing, even if the upload completes", async () => {
  const { client, room, files, send, finish, bodies } = await withUploads();
  room.uploads.cancel(await send("a", "b", "c"));
  await finish(0);
  await client.leave(room);
  await finish(1);
  assert.deepEqual(
    files.puts.map(({ signal }) => signal.aborted),
    [true, true],
  );
  assert.deepEqual([bodies(), room.hasUnsent], [[], false]);
});

test("an upload waits for the connection", async () => {
  const { link, room, files, send } = await withUploads();
  room.interrupt(Failure.offline());
  await send("a");
  assert.equal(files.puts.length, 0);
  await Promise.all([room.enter(), link.acceptJoin()]);
  assert.equal(files.puts.length, 1);
});

test("a link that the room has not attached stays text", async () => {
  const { link, room } = await withUploads();
  const url = urlOf("a.png");
  link.deliver(
    groupchat(
      "m",
      "bob",
      `<body>${url}</body><x xmlns='${ns.OOB}'><url>${url}</url></x><file xmlns='${ns.FILES}' id='..' url='${url}'/>`,
    ),
  );
  assert.deepEqual(room.history.messages.map(summaryOf), [url]);
});

test("any URL yields a path below the file's own, and a name without direction controls", () => {
  const part = fc.constantFrom("/", ".", "%2e", "%2F", "%", "\\", "?", "#", "%E2%80%AE", "😀", "https://other.example");
  fc.assert(
    fc.property(fc.string({ unit: part }), (url) => {
      const [file] = parseAttachments(xml("message", {}, xml("file", { xmlns: ns.FILES, id: ID, url })));
      assert.ok(file && !file.name.includes("\u202E"));
      assert.match(new URL(pathOf(file), "https://chat.example").href, new RegExp(`^${urlOf("")}[^/?#]+$`));
    }),
  );
});

test("a file is named in the notification, survives an edit, and leaves the cache with its message", async () => {
  const backend = memory();
  const { link, client, room } = await withUploads(backend);
  const alerts: string[] = [];
  client.onAlert = ({ text }) => alerts.push(text);
  client.preferences.notify[ROOM] = "all";
  link.deliver(post("bob"), edit("bob", `See\n${urlOf("a%20b.png", "ship.example")}`));
  assert.deepEqual([alerts, room.history.messages.map(summaryOf)], [["Look\n📎 a b.png"], ["See\n📎 a b.png"]]);
  room.cache.save();
  assert.equal(backend.getItem(CACHE_PREFIX + ROOM)?.includes(ID), true);
  link.deliver(groupchat("r", "bob", `<retract xmlns='${ns.RETRACT}' id='m'/>`));
  room.cache.save();
  assert.equal(backend.getItem(CACHE_PREFIX + ROOM)?.includes(ID), false);
});

test("the delivery status of an edited message still covers its file", async () => {
  const { link, room } = await withUploads();
  link.deliver(post("me"), edit("me", "See"));
  room.delivery.follow(room.ownMessages);
  const report = (id: string, file: string) => {
    room.delivery.receive(parse(`<delivery><item id='${id}'/><site domain='ship' state='stored' ${file}/></delivery>`));
    return room.lastOwnMessage && room.delivery.of(room.lastOwnMessage).status?.sites[0]?.state;
  };
  assert.deepEqual(
    [report("e", ""), report("m", "file='waiting'"), report("m", "")],
    [undefined, "file-waiting", "stored"],
  );
});

async function watching() {
  const { client, files } = await inRoom();
  const watch = new FileWatch(client, { id: ID, name: "a.png", url: "" });
  let now = 0;
  const requestsDuring = async (ms: number) => {
    for (const end = now + ms; now < end; now += MIN_POLL_INTERVAL_MS) await watch.poll(now);
    return files.requests.splice(0);
  };
  return { files, watch, requestsDuring };
}

test("polling slows down while nothing changes, resumes on request, and ends with the file", async () => {
  const { files, watch, requestsDuring } = await watching();
  files.response = { state: "onRequest", variants: {} };
  await requestsDuring(2 * MAX_POLL_INTERVAL_MS);
  assert.deepEqual(await requestsDuring(MAX_POLL_INTERVAL_MS), ["GET"]);
  await watch.fetch();
  files.response = Failure.offline();
  assert.deepEqual(await requestsDuring(2 * MIN_POLL_INTERVAL_MS), ["POST", "GET", "GET"]);
  files.response = new Failure("item-not-found");
  assert.deepEqual([await requestsDuring(3 * MAX_POLL_INTERVAL_MS), watch.gone], [["GET"], true]);
});

test("only what the node calls a picture is shown inline, as the original if it has no reduced version", async () => {
  const here = { size: 1, received: 1, complete: true };
  for (const [status, expected] of [
    [{ image: true, variants: { reduced: { ...here, complete: false } } }, undefined],
    [{ image: true, variants: { reduced: here, original: here } }, "a.png?variant=reduced"],
    [{ image: true, variants: { original: here } }, "a.png"],
    [{ image: true, variants: { original: here }, size: 5_000_000 }, "a.png"],
    [{ image: false, variants: { original: here } }, undefined],
  ] as const) {
    const { files, watch } = await watching();
    assert.ok(watch.isPicture);
    files.response = { state: "transferring", size: 1, ...status };
    await watch.poll();
    assert.deepEqual([watch.isPicture, watch.inlineSource?.split("/").at(-1)], [status.image, expected]);
  }
});

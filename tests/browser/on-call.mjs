// From `init` to a page on a phone, on a hub and a ship that are made as in docs/two-sites.md. The only edit of a file is
// ntfy's address. The browser trusts only the CAs of the two sites, and ignores no certificate error.
//
//   node on-call.mjs OPTIONS
//
// OPTIONS is the JSON of `Options` in chat/options.mjs, with 9 ports and `ntfy`.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import https from "node:https";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./chat/inspect.mjs";
import { options } from "./chat/options.mjs";
import { until } from "./chat/site.mjs";
import { closeDialog, freePort, invite, pair, removeSites, root, signUp, Site } from "./guide.mjs";
import { run } from "./web-client.mjs";

/** @typedef {import("./web-client.mjs").Visitor} Visitor */
/** @typedef {{event: string, title: string, priority?: number, click: string}} Notification */

/** The first reminder is due after one minute, and the page of the whole room after five. */
const FIRST_REMINDER_MS = 60_000;
const ESCALATION_MS = 300_000;
const ntfy = options.ntfy ?? assert.fail("the options lack ntfy");
const hq = new Site("hq");
const ship = new Site("aurora");
const sites = [hq, ship];

/** @type {(program: string, ...args: string[]) => Buffer} */
const execute = (program, ...args) => execFileSync(program, args, { stdio: "pipe" });

/** @type {(site: Site, url: string, ...args: string[]) => string} */
const curl = (site, url, ...args) => execute("curl", "-sS", "--cacert", `${site.directory}/ca.crt`, ...args, url).toString();

/** @type {(url: string, text: string) => string} Returns the status code. */
const post = (url, text) =>
  curl(hq, url, "-o/dev/null", "-w%{http_code}", "-HContent-Type:application/json", "-d", JSON.stringify({ text }));

/** @param {number} time */
async function waitUntil(time) {
  // The harness ends a script that prints nothing.
  for (let rest = time - Date.now(); rest > 0; rest = time - Date.now()) {
    console.log(`waiting for ${Math.ceil(rest / 1000)} s`);
    await sleep(Math.min(rest, 60_000));
  }
}

/** Installs the CAs from the sites' pages in a new home directory, after a comparison of their fingerprints. */
function trustSites() {
  const home = path.join(root, "home");
  const store = path.join(home, ".pki/nssdb");
  fs.mkdirSync(store, { recursive: true });
  execute("certutil", "-d", `sql:${store}`, "-N", "--empty-password");
  for (const site of sites) {
    const file = path.join(home, site.domain);
    curl(site, `${site.url}/setup/ca.crt`, "-o", file);
    const ca = new X509Certificate(fs.readFileSync(file, "utf8"));
    assert.ok(site.instructions.includes(ca.fingerprint256));
    assert.ok(site.instructions.includes(ca.fingerprint.replaceAll(":", "").toLowerCase()));
    execute("certutil", "-d", `sql:${store}`, "-A", "-t", "C,,", "-n", site.domain, "-i", file);
  }
  return home;
}

/** @param {Site} site */
async function nameNtfy(site) {
  const file = path.join(site.directory, "warren.yaml");
  const manifests = fs.readFileSync(file, "utf8");
  fs.writeFileSync(file, manifests.replace("webPush: true", `webPush: true, ntfy: {url: "${ntfy}"}`));
  await site.command("reload");
}

/** @type {(user: Visitor, site: Site) => Promise<() => Promise<Notification[]>>} Returns what follows a test. */
async function subscribePhone(user, site) {
  await user.page.goto(`${site.url}/account`);
  await user.press("[name=ntfy][value=on]");
  await user.waitFor("#ntfy-topic");
  const [topic] = await user.texts("#ntfy-topic");
  const received = async () => {
    const lines = (await (await fetch(`${ntfy}/${topic}/json?poll=1`)).text()).split("\n").filter(Boolean);
    return lines.map((line) => /** @type {Notification} */ (JSON.parse(line)));
  };
  await user.press("[name=ntfy][value=test]");
  await user.waitFor("#ntfy [role=status]");
  await until("the test arrives", async () => (await received()).length === 1);
  await user.page.goto(`${site.url}/chat`);
  return async () => (await received()).slice(1);
}

/** @param {Visitor} user */
async function sleepUndisturbed(user) {
  await user.press("#account > button");
  await user.waitFor("dialog select");
  await user.page.select("dialog select", "dnd");
  await user.submitDialog();
  await user.waitFor("#account", "Do not disturb");
}

/** @type {(owner: Visitor, name: string, access: string) => Promise<string>} Returns the room's local part. */
async function createRoom(owner, name, access) {
  await owner.press(".sidebar button", "Create a room");
  await owner.fill("dialog [name=name]", name);
  await (await owner.waitFor(`dialog [value=${access}]`)).click();
  await owner.submitDialog();
  await owner.waitFor("h1", name);
  return /room=([^@%]+)/.exec(owner.page.url())?.[1] ?? assert.fail(owner.page.url());
}

/** @type {(user: Visitor, site: Site, localpart: string) => Promise<void>} */
async function join(user, site, localpart) {
  const room = `${localpart}@rooms.${site.domain}`;
  await user.page.goto(`${site.url}/chat#room=${room}`);
  await user.press(".entrance button", "Join");
  await user.waitForRoom(room);
}

/** @type {(admin: Visitor, room: string, urgent: string) => Promise<string>} Returns the URL. */
async function createWebhook(admin, room, urgent) {
  await admin.page.goto(`${hq.url}/admin/webhooks`);
  await admin.fill("[name=room]", room);
  await admin.fill("[name=sender]", "Monitor");
  await admin.page.select("[name=urgent]", urgent);
  await admin.follow("#create");
  return admin.page.$eval("input#link", (input) => input.value);
}

/** @type {(user: Visitor, host: string) => Promise<string>} Opens a server with a certificate from the ship's CA. */
async function openImpostor({ page }, host) {
  const [cert, key] = [path.join(root, "impostor.crt"), `${ship.directory}/clients.key`];
  const name = `subjectAltName=${host === "localhost" ? "DNS" : "IP"}:${host}`;
  const issuer = ["-CA", `${ship.directory}/ca.crt`, "-CAkey", `${ship.directory}/ca.key`];
  const extensions = ["-addext", name, "-addext", "basicConstraints=CA:FALSE"];
  execute("openssl", "req", "-x509", ...issuer, "-key", key, "-subj", "/O=Impostor", ...extensions, "-out", cert);
  const server = https.createServer({ cert: fs.readFileSync(cert), key: fs.readFileSync(key) }, (_, out) => out.end("ok"));
  await once(server.listen(impostorPort, host === "localhost" ? "127.0.0.1" : host), "listening");
  const tab = await page.browserContext().newPage();
  const outcome = await tab.goto(`https://${host}:${impostorPort}`).then(() => "accepted", String);
  await tab.close();
  server.close().closeAllConnections();
  await once(server, "close");
  return outcome;
}

/** @param {(name: string) => Promise<Visitor>} visitor */
async function story(visitor) {
  const alice = await signUp(await visitor("alice"), hq.link, "Alice Moreau", "alice");
  const bob = await signUp(await visitor("bob"), ship.link, "Bob Nansen", "bob");
  const omar = await signUp(await visitor("omar"), await invite(alice, hq, "omar"), "Omar Haddad");

  // The ship's administrator invites the crew from a list, and Tina sets up her device.
  await bob.page.goto(`${ship.url}/admin/invite`);
  await bob.page.click("#several summary");
  await bob.fill("[name=names]", "Tina Berg\nUma Rao");
  await bob.follow("#several button");
  assert.equal((await bob.texts("#batch svg")).length, 2);
  await inspect(bob, "on-call-invitations");
  const tina = await signUp(await visitor("tina"), (await bob.texts("#batch code"))[0] ?? "", "Tina Berg");
  await tina.waitFor(`.sidebar a[href="#room=${ship.bridge}"]`);
  await tina.page.goto(`${ship.url}/setup`);
  await inspect(tina, "on-call-setup");
  await tina.follow("#notifications");
  await tina.waitFor(".notification-setup");
  await inspect(tina, "on-call-notifications");
  const tinasPhone = await subscribePhone(tina, ship);
  await tina.page.goto("about:blank");

  // Omar owns the room, and Bob has joined it. Both are asleep.
  const omarsPhone = await subscribePhone(omar, hq);
  const bobsPhone = await subscribePhone(bob, ship);
  const room = await createRoom(omar, "Pumps", "all-sites");
  await until("the ship has the room", async () => (await ship.command("rooms")).includes(room));
  await join(bob, ship, room);
  await until("the hub lists Tina", async () => {
    await omar.press(".sidebar button", "New conversation");
    await omar.fill("dialog input", "Berg");
    await omar.waitFor("dialog :is(li, .empty)");
    const isListed = (await omar.texts("dialog li")).join().includes("Tina");
    await closeDialog(omar);
    return isListed;
  });
  await omar.write("@Tina Berg has the spare key.");
  await omar.waitFor(".notice", "is not in this room");
  await inspect(omar, "on-call-hint");
  await until("the mention reaches Tina", async () => (await tinasPhone()).length === 1);
  for (const bystander of [omar, bob]) await sleepUndisturbed(bystander);
  await bob.page.goto("about:blank");
  await omar.page.goto("about:blank");

  const webhook = await createWebhook(alice, room, "always");
  await inspect(alice, "on-call-webhook");
  const pages = async () => (await tinasPhone()).slice(1);
  const firstSentAt = Date.now();
  assert.match(post(webhook, "@Tina Berg the bilge pump has stopped"), /^20/);
  await until("Tina is paged", async () => (await pages()).length === 1);
  await waitUntil(firstSentAt + FIRST_REMINDER_MS);
  await until("Tina is paged again", async () => (await pages()).length === 2);
  assert.deepEqual(
    (await pages()).map(({ title, priority }) => `${priority} ${title}`),
    ["5 Urgent for you: Pumps", "5 Urgent for you: Pumps (reminder)"],
  );

  await tina.page.goto((await pages())[1]?.click ?? "");
  await tina.waitFor(".outside", "the bilge pump has stopped");
  await inspect(tina, "on-call-page");
  await tina.press(".sidebar a", "Inbox");
  await tina.waitFor(".inbox .acknowledge");
  await inspect(tina, "on-call-inbox");
  await tina.press(".inbox .acknowledge");
  await tina.waitFor(".sidebar a", "Pumps");
  await tina.waitForNo(".inbox .acknowledge");
  await join(alice, hq, room);
  await alice.waitFor("article", "Acknowledged by");
  assert.match((await alice.texts("article")).join(), /Acknowledged by \W?Tina Berg/);
  await inspect(alice, "on-call-acknowledged");
  await tina.page.goto("about:blank");
  if (options.thorough) await waitUntil(firstSentAt + ESCALATION_MS + 20_000);
  // An urgent message ends with its acknowledgement, which clears both pages.
  assert.deepEqual(
    (await pages()).map(({ event }) => event),
    ["message", "message", "message_clear", "message_clear"],
  );
  assert.deepEqual([await omarsPhone(), await bobsPhone()], [[], []]);

  // A webhook of a private room reaches a member on the other site, until it is revoked.
  await omar.page.goto(`${hq.url}/chat`);
  const privateRoom = await createRoom(omar, "Duty", "private");
  await omar.write(`/invite bob@${ship.domain}`);
  await bob.page.goto(`${ship.url}/chat`);
  await bob.press(".sidebar button", "Join");
  await bob.waitFor("[data-room][data-state=ready] h1", "Duty");
  const privateWebhook = await createWebhook(alice, privateRoom, "never");
  assert.match(post(privateWebhook, "The roster has changed"), /^20/);
  await bob.waitForMessage("The roster has changed");
  alice.page.once("dialog", (dialog) => void dialog.accept());
  await alice.follow(`form:has([value^="${privateRoom}@"]) [name=revoke]`);
  assert.match(post(privateWebhook, "Too late"), /^40/);

  assert.equal(await openImpostor(bob, "127.0.0.1"), "accepted");
  for (const host of ["127.0.0.2", "localhost"]) assert.match(await openImpostor(bob, host), /ERR_CERT_/, host);

  await bob.page.evaluate(async () => void (await navigator.serviceWorker.ready));
  await bob.page.reload();
  await bob.waitForMessage("The roster has changed");
  await ship.kill();
  await bob.page.reload();
  await bob.waitFor(".sidebar", "Pumps");
  await bob.waitForNo("[data-connection=connected]");
  await until("the hub reports the outage", async () => {
    await alice.page.goto(`${hq.url}/admin/sites`);
    return (await alice.texts("main")).join().includes("Unreachable");
  });
  await inspect(alice, "on-call-sites");
}

const impostorPort = freePort();
await Promise.all([hq.start("--name=Head office", "--rooms=bridge"), ship.start("--name=RV Aurora")]);
await Promise.all(sites.map(nameNtfy));
await pair(hq, ship, hq.ports.s2s);
await run({ origins: sites.map((site) => site.url), screenshots: options.screenshots, home: trustSites() }, story);
await removeSites(sites);

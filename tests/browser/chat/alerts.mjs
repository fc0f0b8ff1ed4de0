// The open alerts at the top of a room and in the inbox, and the cards of their messages.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { inspect } from "./inspect.mjs";
import { WEBHOOK_TOKEN } from "./site.mjs";
import { addAccount, addPerson, bot, device, hq, test } from "./world.mjs";

/** @typedef {import("./world.mjs").User} User */

const ROOM = hq.room("incidents");
const INBOX = `${hq.url}/chat#page=inbox`;
const STARTED_AT = Date.now() - 12 * 60_000;

const ntfy = http.createServer((_, response) => response.setHeader("connection", "close").end());
await once(ntfy.listen(0, "127.0.0.1").unref(), "listening");
const { port } = /** @type {import("node:net").AddressInfo} */ (ntfy.address());
hq.configureClients({ notifications: { ntfy: { url: `http://127.0.0.1:${port}` } } });

const tokenSecretRef = { name: "webhook", key: "token" };
hq.declareRooms({
  incidents: {
    title: "Incidents",
    description: "Alerts of the production clusters",
    config: { anonymity: "NonAnonymous" },
    webhooks: [{ name: "alerts", nick: "Alertmanager", tokenSecretRef, urgentSeverities: ["critical"] }],
  },
});

/** @type {(name: string, instance: string, severity?: string, summary?: string) => {labels: Record<string, string>}} */
const alert = (name, instance, severity = "critical", summary = "Only 2 % of the volume are free") =>
  Object.assign({ annotations: { summary }, fingerprint: name + instance }, { labels: { alertname: name, instance, severity } });

/** @type {(count: number) => ReturnType<typeof alert>[]} */
const disks = (count) => Array.from({ length: count }, (_, index) => alert("DiskFull", `db-${index}`));

/**
 * Posts one group, as Alertmanager does.
 * @param {ReturnType<typeof alert>[]} firing
 * @param {ReturnType<typeof alert>[]} resolved
 */
async function notify(firing, resolved = []) {
  const startsAt = new Date(STARTED_AT).toISOString();
  const alerts = [
    ...firing.map((one) => ({ ...one, status: "firing", startsAt, endsAt: "0001-01-01T00:00:00Z" })),
    ...resolved.map((one) => ({ ...one, status: "resolved", startsAt, endsAt: new Date().toISOString() })),
  ];
  const groupLabels = { alertname: alerts[0]?.labels.alertname };
  const response = await fetch(`${hq.url}/hooks/incidents/alerts`, {
    method: "POST",
    headers: { authorization: `Bearer ${WEBHOOK_TOKEN}`, "content-type": "application/json" },
    body: JSON.stringify({
      version: "4",
      status: firing.length > 0 ? "firing" : "resolved",
      groupKey: JSON.stringify(groupLabels),
      groupLabels,
      commonLabels: groupLabels,
      externalURL: "https://alertmanager.example.org",
      truncatedAlerts: 0,
      alerts,
    }),
  });
  assert.ok(response.ok, await response.text());
}

/** @param {string} name */
async function member(name) {
  const user = await device(name);
  await user.join(ROOM);
  return user;
}

/** @type {(user: User, selector: string, count: number) => Promise<unknown>} */
const waitForCount = ({ page }, selector, count) =>
  page.waitForFunction((query, expected) => document.querySelectorAll(query).length === expected, { polling: 20 }, selector, count);

/** @type {(user: User, ...keys: import("puppeteer-core").KeyInput[]) => Promise<void>} */
async function type({ page }, ...keys) {
  for (const key of keys) await page.keyboard.press(key);
}

test("an alert stays in the inbox until it is acknowledged, and a silenced one is closed with the keyboard", async () => {
  const [ann, bob] = await Promise.all([member("ann"), member("bob")]);
  const markup = "<b>Only</b> *2 %* are free";
  await notify([alert("DiskFull", "db-0", "critical", markup)]);
  await ann.waitFor(".panel .alert[data-state=paging]", markup);
  await ann.waitFor("article.urgent .alert", markup);
  assert.match((await ann.texts(".panel .alert small")).join(), /hq.*Began 12 min.*Last reported just now/);
  await inspect(ann, "alerts-1-room");

  // Neither reading nor a bystander's reaction ends it.
  await bob.act("DiskFull", "Add a reaction");
  await bob.fill(".popover input", "scream");
  await bob.press(".emojis button", "😱");
  await ann.waitFor(".reactions", "😱");
  await ann.page.goto(INBOX);
  await ann.page.reload();
  await ann.waitFor(".inbox .alert[data-state=paging]");
  await ann.waitFor("title", "(1)");
  await ann.waitForNo(".inbox .welcome");
  await inspect(ann, "alerts-1-inbox");

  await bob.press(".panel .acknowledge");
  await ann.waitFor(".inbox .alert[data-state=acknowledged]", "bob");
  await ann.waitForNo(".sidebar .urgent-label, .inbox .welcome");
  await bob.waitForNo("article.urgent");
  await bob.press(".panel .withdraw");
  await ann.waitFor(".sidebar .urgent-label", "1");

  await ann.page.focus(".inbox");
  await type(ann, "ArrowDown", "Tab", "Enter");
  await bob.waitFor("article .alert[data-state=acknowledged]", "ann");
  await ann.waitFor(".inbox .withdraw:enabled");
  await type(ann, "ArrowDown", "Tab", "Tab", "Enter");
  await ann.waitFor("dialog", "cannot be undone");
  await inspect(ann, "alerts-close");
  await type(ann, "Tab", "Tab");
  assert.deepEqual(await ann.texts("dialog :focus"), ["Close the alert"]);
  await type(ann, "Enter");
  await ann.waitFor(".inbox", "You are up to date");
  await bob.waitFor("article .alert[data-state=closed]", "ann");
  await bob.waitForNo(".panel");
  assert.equal((await bob.texts("article")).length, 1, "a mark is no message");
});

test("a card shows the present state of its whole group, also for warnings", async () => {
  const ann = await member("ann");
  const group = disks(15);
  const warning = alert("CertificateExpiring", "ingress", "warning", "The certificate expires in 9 days");
  await notify([warning]);
  await ann.waitFor("article .alert[data-state=quiet]", "CertificateExpiring");
  await ann.waitFor(".panel [aria-expanded=false]");
  await ann.waitForNo(".urgent-label");
  await notify(group);
  await notify(group);
  await waitForCount(ann, ".panel .alert", 16);
  await ann.press(".panel .acknowledge:not(.primary)");
  await ann.waitFor("article .counts [data-state=paging]", "14");
  hq.web.cut();
  await ann.waitFor(".banner.offline");
  await ann.write("I am looking into it");
  await ann.waitFor(".pending", "I am looking into it");
  assert.deepEqual(await ann.texts(".acknowledge:disabled"), [], "an unsent message does not block an acknowledgement");
  hq.web.restore();
  await ann.waitForNo(".pending");
  await inspect(ann, "alerts-15-room");
  await ann.chord("Control", "i");
  await inspect(ann, "alerts-15-inbox");
  await ann.open(ROOM);
  await ann.press(".panel .toggle");

  await notify(group.slice(14), group.slice(0, 14));
  await ann.waitFor("article .counts [data-state=ended]", "14");
  const card = "article:has(.counts)";
  await ann.waitFor(`${card} .alert:first-child`, "db-14");
  await inspect(ann, "alerts-15-card");
  await ann.press(`${card} .more`);
  await waitForCount(ann, `${card} .alert[data-state=resolved]`, 14);
  await ann.press(`${card} .original summary`);
  await ann.waitFor(".original[open] a[href^='https://alertmanager.example.org']");

  await notify([], group.slice(14));
  await notify([], [warning]);
  await ann.waitForNo(".panel");
  await ann.page.reload();
  for (const name of ["DiskFull", "CertificateExpiring"]) {
    await (await ann.waitFor("article", name)).scrollIntoView();
    await ann.waitFor("article:has(.resolved-label)", name);
  }
  assert.deepEqual(await ann.texts(".urgent-label, .acknowledge"), []);
});

test("a storm is acknowledged at once, and hundreds of hidden entries displace no message", async () => {
  const [ann, oscar] = await Promise.all([member("ann"), bot("oscar")]);
  await oscar.join(ROOM, "Oscar");
  await oscar.say(ROOM, "The migration starts now");
  await notify(disks(500));
  await ann.waitFor(".panel .counts [data-state=paging]", "500");
  await ann.waitFor("article .counts", "500");
  await inspect(ann, "alerts-500-room");
  await ann.chord("Control", "i");
  await ann.waitFor("title", "(500)");
  await inspect(ann, "alerts-500-inbox");
  for (const shown of [105, 205, 305, 405, 500]) {
    await ann.press(".inbox .more");
    await waitForCount(ann, ".inbox .alert", shown);
  }
  const link = await ann.page.$eval(".inbox .alert:last-child a.name", (name) => name.href);
  await ann.press(".inbox .acknowledge", "Acknowledge all");
  await waitForCount(ann, ".inbox .alert[data-state=acknowledged]", 500);
  await ann.waitForNo(".sidebar .urgent-label");

  const hidden = Array.from(
    { length: 400 },
    (_, index) =>
      `<message type='groupchat' to='${ROOM}' id='hidden-${index}'><store xmlns='urn:xmpp:hints'/><x xmlns='urn:example:hidden'/></message>`,
  );
  await oscar.exchange(hidden.join(""), "hidden-399");
  const bob = await member("bob");
  await bob.waitForMessage("The migration starts now");
  await bob.waitFor(".edge", "no earlier messages");
  await bob.page.goto(link);
  await bob.waitFor("article.linked .counts", "500");
  await bob.press(".panel .toggle");
  await bob.press(".panel .close", "Close all");
  await bob.submitDialog();
  await ann.waitFor(".inbox", "You are up to date");
});

test("a person outside the room follows the alerts that name them", async () => {
  await addAccount("tina");
  const [tina, ann] = await Promise.all([device("tina"), member("ann")]);
  await tina.page.goto(INBOX);
  const pump = alert("PumpStopped", "bilge", "critical", "@tina the pump has stopped");
  await notify([pump]);
  await tina.waitFor(".inbox .alert[data-state=paging]", "For you");
  await tina.waitFor(".sidebar .urgent-label", "1");
  await ann.press(".panel .acknowledge");
  await tina.waitFor(".inbox .alert[data-state=acknowledged]", "ann");
  await tina.waitForNo(".sidebar .urgent-label");
  await notify([], [pump]);
  await tina.waitFor(".inbox-row .resolved-label");

  await notify([alert("WinchJammed", "aft", "critical", "@tina the winch is jammed")]);
  await tina.press(".inbox .acknowledge");
  await ann.waitFor(".panel .alert[data-state=acknowledged]", "tina");
  await tina.waitFor(".inbox .withdraw");
});

test("an acknowledgement outlasts an outage, and a refusal shows its reason", async () => {
  const ann = await member("ann");
  await notify(disks(1));
  await ann.page.goto(INBOX);
  await ann.waitFor(".inbox .acknowledge");
  hq.web.cut();
  await ann.waitFor(".banner.offline");
  await ann.press(".inbox .acknowledge");
  await ann.waitFor(".inbox .pending", "Not sent yet");
  await inspect(ann, "alerts-offline");
  hq.web.restore();
  await ann.waitFor(".inbox .alert[data-state=acknowledged]", "ann");
  await ann.waitForNo(".inbox .pending");

  hq.web.cut();
  await ann.waitFor(".banner.offline");
  await ann.press(".inbox .withdraw");
  await hq.command("ban", `ann@${hq.domain}`, "--room", ROOM);
  hq.web.restore();
  await ann.waitFor(".inbox .pending", "Not sent.");
  await ann.waitForNo(".inbox .welcome");
});

test("the header shows who is on call, and a warning stays until that person can be paged", async () => {
  await Promise.all([addPerson("ann", "Ann Liddell"), addPerson("tina", "Tina Berg")]);
  const [ann, tina] = await Promise.all([member("ann"), member("tina")]);
  await ann.waitFor(".facts .on-call", "Nobody is on call");
  await ann.waitFor(".unpageable", "Nobody can be paged");
  await notify([alert("ApiDown", "api-0", "critical", "No replica is healthy")]);
  await ann.waitFor(".panel .alert .unpaged");
  await inspect(ann, "on-call-nobody");

  await ann.follow(".unpageable a");
  await ann.follow("#ntfy [value=on]");
  await ann.press(".checklist summary");
  await inspect(ann, "on-call-checklist");
  await ann.page.goto(`${hq.url}/chat#room=${ROOM}`);
  await tina.waitFor(".panel .alert .paged", "Ann Liddell");
  await tina.waitFor("article .alert .paged", "Ann Liddell");
  await tina.waitForNo(".unpageable, .unpaged");

  await ann.press(".on-call");
  await ann.waitFor("dialog li", "Tina Berg");
  assert.equal((await ann.texts("dialog li")).length, 1, "neither the user nor a webhook is offered");
  await inspect(ann, "on-call-dialog");
  await ann.press("dialog li button", "Hand over");
  await ann.waitForNo("dialog");
  await tina.waitFor(".on-call", "You are on call");
  await tina.waitFor(".unpageable", "You are on call, but cannot be paged");
  await ann.waitFor(".unpageable", "Tina Berg");
  await ann.waitFor(".hand-over", "Tina Berg");
  await inspect(ann, "on-call-unpageable");

  await ann.press(".on-call");
  await ann.press("dialog button", "Take over");
  await tina.waitFor(".on-call", "Ann Liddell");
  await tina.waitFor(".hand-over", "went on call");
  await tina.waitForNo(".unpageable");
  await tina.write("Thanks, I have no phone here.");
  await ann.waitForMessage("no phone");
  await inspect(ann, "on-call-own");

  await tina.write("/oncall @nemo");
  await tina.waitFor("[role=alert]", "member of this room");
  await tina.fill("textarea", "/oncall nobody");
  await tina.page.keyboard.press("Enter");
  await ann.waitFor(".on-call", "Nobody is on call");
  await tina.write("/oncall @Ann Liddell ");
  await ann.waitFor(".on-call", "You are on call");
  await ann.page.reload();
  await ann.waitFor(".on-call", "You are on call");
  await waitForCount(ann, ".hand-over", 4);
});

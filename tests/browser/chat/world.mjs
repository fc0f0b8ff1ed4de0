// The two sites, the browser and the users of one story.
import assert from "node:assert/strict";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import { launch, Visitor } from "../web-client.mjs";
import { Bot } from "./bot.mjs";
import { DESKTOP, options, PHONE } from "./options.mjs";
import { PASSWORD, Site, until } from "./site.mjs";

export { DESKTOP, options, PHONE };

/** The browser must not reach its vendor's push service. */
const LOOPBACK_ONLY = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"];

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "warren-chat-"));
export const hq = new Site("hq", options.ports.slice(0, 5), directory, options);
export const ship = new Site("ship", options.ports.slice(5), directory, options);
const sites = [hq, ship];

const webhooks = [{ name: "ci", nick: "CI", tokenSecretRef: { name: "webhook", key: "token" } }];
hq.configure(
  ship,
  { listAccounts: true },
  {
    bridge: { title: "Bridge", description: "Headquarters and the ship", federation: { jidExposure: "Real" } },
    operations: { title: "Operations", description: "Daily work on both sites", federation: { jidExposure: "Real" } },
    alerts: { title: "Alerts", description: "Builds and monitoring", webhooks },
    team: { title: "Team", description: "News and introductions" },
    staff: {
      title: "Staff",
      config: { membersOnly: true },
      affiliations: { entries: [{ jid: hq.domain, affiliation: "Member" }] },
    },
    oncall: {
      title: "On call",
      bookmark: true,
      config: { membersOnly: true },
      groups: [{ name: "sre", affiliation: "Member" }],
    },
  },
);
const uplink = { mode: "PrimaryPrimary", join: "Always", candidates: [{ peer: "other" }] };
ship.configure(
  hq,
  { browserCache: false },
  {
    operations: { title: "Operations", federation: { jidExposure: "Real", uplink } },
    bridge: { title: "Bridge", bookmark: true, federation: { jidExposure: "Real", uplink } },
  },
);

/** @type {import("puppeteer-core").Browser | undefined} */
let browser;
/** @type {{title: string, body: () => Promise<void>, program: Parameters<typeof launch>[0]}[]} */
const stories = [];
/** @type {Set<string>} */
const accounts = new Set();
/** @type {Set<User>} */
const users = new Set();
/** @type {Bot[]} */
const bots = [];

export class User extends Visitor {
  /** @param {import("puppeteer-core").Page} page */
  constructor(page) {
    super(
      page,
      sites.map((site) => site.url),
    );
    page.on("pageerror", (error) => this.violations.push(String(error)));
  }

  /** @param {string} name */
  async logIn(name, password = PASSWORD) {
    await this.page.$$eval("details", (all) => all.forEach((details) => (details.open = true)));
    await this.fill("[name=username]", name);
    await this.fill("[name=password]", password);
    await this.follow("form:has([name=password]) button");
    await this.waitFor("[data-connection=connected]");
  }

  /**
   * Follows a link to a room, and joins it if necessary.
   * @param {string} room
   */
  async join(room) {
    await this.waitFor("[data-connection=connected]");
    const isListed = await this.page.$(`.sidebar a[href="#room=${room}"]`);
    await this.page.evaluate((jid) => (location.hash = `#room=${jid}`), room);
    if (!isListed) await this.press(".entrance button", "Join");
    await this.waitForRoom(room);
  }

  /**
   * Creates a room, and returns its address.
   * @param {string} name
   */
  async create(name, access = "public", site = hq) {
    await this.press(".sidebar button", "Create a room");
    await this.fill("dialog [name=name]", name);
    await this.page.click(`dialog [value=${access}]`);
    await this.submitDialog();
    const room = site.room(name.toLowerCase());
    await this.waitForRoom(room);
    return room;
  }

  /**
   * @param {import("puppeteer-core").KeyInput[]} keys Keys to hold down together.
   */
  async chord(...keys) {
    for (const key of keys) await this.page.keyboard.down(key);
    for (const key of keys) await this.page.keyboard.up(key);
  }

  /**
   * Submits the search form until it finds `count` results, because the index follows the log with a delay.
   * @param {string} text
   * @param {number} count
   */
  async search(text, count) {
    await this.fill("[type=search]", text);
    await until(`the search for ${text} has ${count} results`, async () => {
      const previous = await this.page.$(".search [role=status]");
      await this.page.keyboard.press("Enter");
      await this.page.waitForFunction((status) => !status?.isConnected, { polling: 20 }, previous);
      await this.waitFor(".search [role=status]");
      await this.waitForNo(".search [role=status]", "Searching");
      return (await this.texts(".result")).length === count;
    });
  }

  /** Records notifications and tones, because headless Chromium has neither a desktop nor a loudspeaker. */
  recordAlerts() {
    return this.page.evaluateHandle(() => {
      const record = { shown: /** @type {string[]} */ ([]), tones: 0 };
      class Recorder {
        static permission = "granted";
        constructor(/** @type {string} */ title, /** @type {NotificationOptions} */ { body }) {
          record.shown.push(`${title}: ${body}`);
        }
      }
      Object.assign(window, { Notification: Recorder });
      ServiceWorkerRegistration.prototype.showNotification = async (title = "", content = {}) =>
        void new Recorder(title, content);
      const { start } = OscillatorNode.prototype;
      OscillatorNode.prototype.start = function (when = 0) {
        start.call(this, when);
        record.tones++;
      };
      return record;
    });
  }

  /** Everything that the page has in Web Storage. */
  stored() {
    return this.page.evaluate(() => JSON.stringify([localStorage, sessionStorage]));
  }
}

/**
 * @param {string} title
 * @param {() => Promise<void>} body
 * @param {Parameters<typeof launch>[0]} program The shell lacks the browser's own interface, and needs far less CPU time.
 */
export const test = (title, body, program = "chromium-headless-shell") => void stories.push({ title, body, program });

/** @type {(name: string, site?: Site, ...flags: string[]) => Promise<void>} */
export async function addAccount(name, site = hq, ...flags) {
  if (!accounts.has(`${name}@${site.domain}`)) await site.command("account", "add", name, ...flags);
  accounts.add(`${name}@${site.domain}`);
}

/** @type {(url: string, fields: Record<string, string>, cookie?: string) => Promise<Response>} */
const post = (url, fields, cookie = "") =>
  fetch(url, {
    method: "POST",
    redirect: "manual",
    headers: { origin: new URL(url).origin, cookie },
    body: new URLSearchParams(fields),
  });

/** @type {(username: string, site: Site) => Promise<string>} Returns the session's cookie as `name=value`. */
async function startSession(username, site) {
  await addAccount(username, site);
  const response = await post(`${site.url}/login`, { username, password: PASSWORD });
  const cookie = response.headers.getSetCookie()[0]?.split(";")[0];
  assert.ok(cookie, `${username} cannot log in`);
  return cookie;
}

/** @type {(username: string, name: string, site?: Site) => Promise<void>} */
export async function addPerson(username, name, site = hq) {
  assert.ok((await post(`${site.url}/account`, { name }, await startSession(username, site))).status < 400);
}

/** @param {import("puppeteer-core").BrowserContext} [profile] A new one by default. */
async function newTab(profile) {
  assert.ok(browser);
  const user = new User(await (profile ?? (await browser.createBrowserContext())).newPage());
  users.add(user);
  await user.page.setViewport(DESKTOP);
  return user;
}

/** Opens a tab in the only profile that is not incognito, which push requires. */
export const persistentTab = () => newTab(browser?.defaultBrowserContext());

/**
 * @param {string} url
 * @param {User} [sibling] A tab of the same browser profile. Without one, the profile is new.
 */
export async function tab(url, sibling) {
  const user = await newTab(sibling?.page.browserContext());
  await user.page.goto(url);
  return user;
}

/**
 * Opens the client in a new browser profile that is logged in. It skips the login page, which other stories cover.
 * @param {string} username
 */
export async function device(username, site = hq) {
  const [user, cookie] = await Promise.all([newTab(), startSession(username, site)]);
  const [name = "", value = ""] = cookie.split("=");
  await user.page.browserContext().setCookie({ name, value, domain: new URL(site.url).hostname, httpOnly: true });
  await user.page.goto(`${site.url}/chat`);
  await user.waitFor("[data-connection=connected]");
  return user;
}

/** @param {string} name */
export async function bot(name, site = hq) {
  await addAccount(name, site);
  const client = new Bot(site);
  bots.push(client);
  await client.logIn(name);
  return client;
}

async function reportFailure() {
  for (const [index, { page, log }] of [...users].entries()) {
    const file = path.join(options.screenshots, `failed-${options.story}-${index}.png`.replace("::", "-"));
    await page
      .bringToFront()
      .then(() => page.screenshot({ path: file }))
      .catch(() => {});
    console.error([file, ...log.slice(-5)].join("\n"));
  }
}

/** @param {string} phrase Words of the story's title, in snake case. */
export async function runStory(phrase) {
  try {
    const [story, ...others] = stories.filter(({ title }) => title.toLowerCase().replace(/\W+/g, "_").includes(phrase));
    assert.ok(story && others.length === 0, `${options.story} must select exactly one story`);
    [browser] = await Promise.all([launch(story.program, LOOPBACK_ONLY), ...sites.map((site) => site.start())]);
    await story.body();
    assert.deepEqual(
      [...users].flatMap((user) => user.violations),
      [],
    );
  } catch (error) {
    process.exitCode = 1;
    console.error(error);
    await reportFailure();
  } finally {
    for (const client of bots) client.socket.destroy();
    await Promise.all([browser?.close(), ...sites.map((site) => site.kill())]);
    fs.rmSync(directory, { recursive: true });
  }
}

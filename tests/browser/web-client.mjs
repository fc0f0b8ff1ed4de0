// Drives Warren's web client in headless Chromium, for the scripts beside this file.
import path from "node:path";
import puppeteer from "puppeteer-core";

/** @typedef {import("puppeteer-core").Page} Page */

const TIMEOUT_MS = Number(process.env.BROWSER_TIMEOUT_MS ?? 60_000);
const POLL_INTERVAL_MS = 50;

/** One user's browser profile, with its own cookies. */
export class Visitor {
  /** @type {string[]} */
  log = [];
  /**
   * Requests to other sites, and violations of the content security policy.
   * @type {string[]}
   */
  violations = [];

  /**
   * @param {Page} page
   * @param {string[]} origins The only origins that the pages may contact.
   */
  constructor(page, origins) {
    this.page = page;
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => this.log.push(String(error)));
    page.on("console", (message) => {
      this.log.push(message.text().slice(0, 1000));
      if (message.text().includes("Content Security Policy")) this.violations.push(message.text().slice(0, 300));
    });
    page.on("request", (request) => {
      const url = new URL(request.url());
      if (url.protocol.startsWith("http") && !origins.includes(url.origin)) this.violations.push(url.href);
    });
  }

  /**
   * Waits for an element. Polling also works in a tab that is not in front.
   * @param {string} selector
   * @param {string} text A part of the element's text.
   */
  async waitFor(selector, text = "") {
    const matches = (/** @type {string} */ query, /** @type {string} */ part) =>
      [...document.querySelectorAll(query)].find((element) => element.textContent?.includes(part));
    const found = await this.page.waitForFunction(matches, { polling: POLL_INTERVAL_MS }, selector, text).catch((cause) => {
      throw new Error(`there is no ${selector} with the text "${text}" at ${this.page.url()}`, { cause });
    });
    return /** @type {import("puppeteer-core").ElementHandle} */ (found);
  }

  /**
   * Clicks a link or a button, and waits for the next page.
   * @param {string} selector
   */
  async follow(selector) {
    await Promise.all([this.page.waitForNavigation(), this.page.click(selector)]);
  }

  /**
   * @param {string} url The start page of a site that is open to guests, or a guest link.
   * @param {string} nick
   */
  async joinAsGuest(url, nick) {
    await this.page.goto(url);
    await this.page.type("[name=nick]", nick);
    await this.follow("form:has([name=nick]) button");
  }

  /** @param {string} room */
  async waitForRoom(room) {
    await this.waitFor(`[data-room="${room}"][data-state=ready]`);
  }

  /**
   * @param {string} room
   * @param {string} text
   */
  async send(room, text) {
    await this.waitForRoom(room);
    await this.write(text);
  }

  /**
   * Pastes a text into the message box, and presses Enter.
   * @param {string} text
   */
  async write(text) {
    await this.fill(".composer textarea", text);
    await this.page.keyboard.press("Enter");
  }

  /**
   * Replaces the content of a field.
   * @param {string} selector
   * @param {string} text
   */
  async fill(selector, text) {
    const field = await this.waitFor(selector);
    await field.focus();
    await field.evaluate((element) => /** @type {HTMLInputElement} */ (element).select());
    await this.page.keyboard.sendCharacter(text);
  }

  /**
   * Activates a control with the keyboard. Unlike a click, that cannot miss while the layout changes.
   * @param {string} selector
   * @param {string} text A part of the control's text.
   */
  async press(selector, text = "") {
    await (await this.waitFor(selector, text)).press("Enter");
  }

  /** Submits the form of the open dialog, and waits for it to close. */
  async submitDialog() {
    await this.press("dialog .primary");
    await this.waitForNo("dialog");
  }

  /**
   * @param {string} text A part of a message.
   * @param {string} label The label of one of the message's buttons.
   */
  async act(text, label) {
    await (await this.waitFor("article", text)).focus();
    await this.press(`article:focus [aria-label="${label}"]`);
  }

  /** @param {string} label The label of a button in the room's details. */
  async choose(label) {
    if (!(await this.page.$(".details"))) await this.press(".people");
    await this.press(".details button", label);
  }

  /** @param {string} room A room in the user's list. */
  async open(room) {
    await this.press(`.sidebar a[href="#room=${room}"]`);
    await this.waitForRoom(room);
  }

  /** @param {string} selector */
  texts(selector) {
    return this.page.$$eval(selector, (elements) => elements.map((element) => element.textContent));
  }

  /**
   * @param {string} selector
   * @param {string} text A part of the text of the element that must disappear.
   */
  async waitForNo(selector, text = "") {
    const isAbsent = (/** @type {string} */ query, /** @type {string} */ part) =>
      ![...document.querySelectorAll(query)].some((element) => element.textContent?.includes(part));
    await this.page.waitForFunction(isAbsent, { polling: POLL_INTERVAL_MS }, selector, text).catch((cause) => {
      throw new Error(`there is still a ${selector} with the text "${text}" at ${this.page.url()}`, { cause });
    });
  }

  /** @param {string} text */
  async waitForMessage(text) {
    await this.waitFor("article .text", text);
  }
}

/**
 * @param {"chromium" | "chromium-headless-shell"} program
 * @param {string[]} flags
 * @param {string} [home] A home directory with a certificate store. The browser then ignores no certificate error.
 */
export function launch(program = "chromium", flags = [], home = undefined) {
  return puppeteer.launch({
    executablePath: process.env.CHROMIUM ?? `/usr/bin/${program}`,
    args: [
      "--no-sandbox",
      "--disable-gpu",
      "--disable-dev-shm-usage",
      // These start further renderers for each profile, which doubles its cost.
      "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess",
      ...flags,
      ...(process.env.CHROMIUM_ARGS?.split("\n") ?? []),
    ],
    // Chromium exits when the pipe closes, even if this script is killed.
    pipe: true,
    acceptInsecureCerts: !home,
    env: home ? { ...process.env, HOME: home } : process.env,
    defaultViewport: { width: 1000, height: 560 },
  });
}

/**
 * Runs a scenario. If it fails, prints each visitor's console and the path of a screenshot, and sets the exit code.
 * @param {{origins: string[], screenshots: string, home?: string}} options
 * @param {(newVisitor: (name: string) => Promise<Visitor>) => Promise<void>} scenario
 */
export async function run({ origins, screenshots, home }, scenario) {
  const browser = await launch("chromium", [], home);
  /** @type {Map<string, Visitor>} */
  const visitors = new Map();
  try {
    await scenario(async (name) => {
      const visitor = new Visitor(await (await browser.createBrowserContext()).newPage(), origins);
      visitors.set(name, visitor);
      return visitor;
    });
    const violations = [...visitors.values()].flatMap((visitor) => visitor.violations);
    if (violations.length > 0) throw new Error(`the pages tried to load:\n${violations.join("\n")}`);
  } catch (error) {
    console.error(error);
    for (const [name, { page, log }] of visitors) {
      const file = path.join(screenshots, `failed-${name}.png`);
      await page.screenshot({ path: file }).catch(() => {});
      console.error(`${name}: ${file}\n${log.slice(-20).join("\n")}`);
    }
    process.exitCode = 1;
  }
  await browser.close();
}

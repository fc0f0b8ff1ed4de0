// Drives Warren's web client in headless Chromium, for the scripts beside this file.
import path from "node:path";
import puppeteer from "puppeteer-core";

/** @typedef {import("puppeteer-core").Page} Page */

const TIMEOUT_MS = 60_000;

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
      [...document.querySelectorAll(query)].some((element) => element.textContent?.includes(part));
    await this.page.waitForFunction(matches, { polling: 100 }, selector, text).catch((cause) => {
      throw new Error(`there is no ${selector} with the text "${text}" at ${this.page.url()}`, { cause });
    });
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
    await this.waitFor(`[data-connection=connected] converse-muc[jid="${room}"] .chat-textarea:not([disabled])`);
  }

  /**
   * @param {string} room
   * @param {string} text
   */
  async send(room, text) {
    await this.waitForRoom(room);
    await this.page.type(`converse-muc[jid="${room}"] .chat-textarea`, `${text}\n`);
  }

  /** @param {string} text */
  async waitForMessage(text) {
    await this.waitFor("converse-chat-message-body", text);
  }
}

/**
 * Runs a scenario. If it fails, prints each visitor's console and the path of a screenshot, and sets the exit code.
 * @param {{origins: string[], screenshots: string}} options
 * @param {(newVisitor: (name: string) => Promise<Visitor>) => Promise<void>} scenario
 */
export async function run({ origins, screenshots }, scenario) {
  const browser = await puppeteer.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", ...(process.env.CHROMIUM_ARGS?.split("\n") ?? [])],
    // Chromium exits when the pipe closes, even if this script is killed.
    pipe: true,
    acceptInsecureCerts: true,
    defaultViewport: { width: 1000, height: 560 },
  });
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

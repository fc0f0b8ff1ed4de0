// Watches the dashboard in headless Chromium while tests/testkit/tests/sites/system/dashboard.rs breaks and repairs a service.
//
//   node dashboard.mjs '{"url": URL, "peer": DOMAIN, "title": TEXT, "rooms": COUNT, "screenshots": DIR}'
//
// Each line on standard input names a step. The script prints "ok" once the page shows that state, and otherwise exits with 1.
// The page is loaded only once, so every later step also tests the live updates.
import assert from "node:assert/strict";
import path from "node:path";
import { createInterface } from "node:readline";
import puppeteer from "puppeteer-core";

/** @type {{ url: string, peer: string, title: string, rooms: number, screenshots: string }} */
const { url, peer, title, rooms, screenshots } = JSON.parse(process.argv[2] ?? "");
const { origin } = new URL(url);
const TIMEOUT_MILLIS = 90_000;

const browser = await puppeteer.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"],
  // Chromium exits when the pipe closes, even if this process is killed.
  pipe: true,
});
const page = await browser.newPage();
page.setDefaultTimeout(TIMEOUT_MILLIS);
await page.setViewport({ width: 1170, height: 800 });

/** @type {string[]} */
const violations = [];
page.on("pageerror", (error) => violations.push(`script error: ${error}`));
page.on("request", (request) => {
  if (new URL(request.url()).origin !== origin) violations.push(`foreign request: ${request.url()}`);
});
page.on("console", (message) => {
  // Requests are expected to fail while the service is down. Other errors include violations of the content security policy.
  if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) violations.push(message.text());
});

/**
 * Waits until a visible element that matches `selector` contains all of `texts`.
 * @param {string} selector
 * @param {...string} texts
 */
async function shows(selector, ...texts) {
  /** @type {(query: string, parts: string[]) => boolean} */
  const isShown = (query, parts) =>
    [...document.querySelectorAll(query)].some(
      (element) => element.checkVisibility() && parts.every((part) => element.textContent?.includes(part)),
    );
  await page.waitForFunction(isShown, { polling: 100 }, selector, texts).catch((cause) => {
    throw new Error(`${selector} does not show ${JSON.stringify(texts)}`, { cause });
  });
}

/**
 * @param {string} name
 * @param {"light" | "dark"} scheme
 */
async function screenshot(name, scheme = "light") {
  await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }]);
  await page.screenshot({ path: `${path.join(screenshots, `dashboard-${name}-${scheme}`)}.png`, fullPage: true });
}

async function healthy() {
  await shows("#sites .peer", peer, "Connected", "No backlog");
  await shows("#verdict", "Healthy");
  assert.equal(await page.$eval("#peerings", (table) => table.checkVisibility()), false);
  await shows("#connection", "Live");
  assert.equal(await page.$("#problems li"), null);
  assert.equal(await page.$("#lost p"), null);
}

/** @type {Record<string, () => Promise<void>>} */
const steps = {
  async "without-token"() {
    await page.goto(origin);
    await shows("#lost", "access token");
    assert.ok(!(await page.content()).includes(peer));
    await page.goto("about:blank");
    violations.length = 0;
  },

  async healthy() {
    await page.goto(url);
    await healthy();
    assert.equal(page.url(), `${origin}/`, "the token stays in the address bar");
    await shows("#rooms .count", rooms.toLocaleString("en"));
    await screenshot("healthy");
  },

  async rooms() {
    await shows("#rooms .pager", "1–15 of");
    await page.click("#rooms .pager button:last-child");
    await shows("#rooms .pager", "16–30 of");
    assert.equal((await page.$$("#rooms tbody tr")).length, 15);

    await page.type("#rooms input", "onerror");
    await shows("#rooms td", title);
    assert.equal((await page.$$("#rooms tbody tr")).length, 1);
    assert.equal(await page.$("main img, main script"), null, "the title became markup");
    await screenshot("hostile-title");
    await page.click("#rooms input", { count: 3 });
    await page.keyboard.press("Backspace");
    await shows("#rooms .pager", "1–15 of");
    await page.evaluate(() => scrollTo(0, 0));
  },

  async outage() {
    await shows("#verdict", "Working", "Cannot reach 1 site");
    await shows("#problems li", "PeerUnreachable", peer, "Remedy");
    await shows("#sites .peer", peer, "Backlog");
    await shows("#sites .peer .link.error");
    await screenshot("outage", "dark");
    await screenshot("outage");
  },

  recovered: healthy,

  // Turns the real status during the outage into that of 100 sites, of which the last 20 are offline.
  async fleet() {
    const original = await page.evaluateHandle(() => fetch);
    await page.evaluate((realFetch) => {
      globalThis.fetch = async (resource, options) => {
        const response = await realFetch(resource, options);
        if (resource === "api/rooms") {
          const [{ room }] = await response.json();
          return Response.json([{ room }, { room: { ...room, room: "dm~a@rooms.example", conversation: true } }]);
        }
        if (resource !== "api/status") return response;
        const [{ status }] = await response.json();
        const domains = Array.from({ length: 100 }, (_, n) => `rooms.ship${n}.fleet.example`);
        status.peers = domains.map((domain, n) => {
          const report = { version: "1.2.3", problems: n === 7 ? [{ reason: "StoreFull", severity: "Error" }] : [] };
          const site = { ...status.peers[0].site, state: n < 80 ? "Connected" : "Offline", report };
          return { ...status.peers[0], domain, site, state: n < 80 ? "Joined" : "Unreachable" };
        });
        status.problems = domains.slice(80).map((subject) => ({ ...status.problems[0], subject }));
        return Response.json([{ status }]);
      };
    }, original);
    await shows("#sites", "20 Unreachable", "1 Connected, with problems", "79 Connected");
    await shows("#peers tbody tr:first-child", "ship80", "Unreachable", "1.2.3");
    assert.equal((await page.$$("#problems li")).length, 1);
    await screenshot("fleet");
    await page.type("#peers input", "StoreFull");
    await shows("#peers tbody tr:only-child", "ship7.", "StoreFull", "Now");
    await shows("#rooms .count", "1, and 1 private conversation");
    await page.evaluate((realFetch) => void (globalThis.fetch = realFetch), original);
  },

  async "service-lost"() {
    await shows("#lost", "No connection to the service", "The page shows the state at");
    await shows("#verdict", "Unknown");
    assert.equal(await page.$eval("#rooms .remarks", (remarks) => remarks.checkVisibility()), false);
    await screenshot("lost");
  },

  async "service-back"() {
    await shows("#connection", "Live");
    assert.equal(await page.$("#lost p"), null);
  },

  async "command-ended"() {
    await shows("#lost", "The dashboard command does not respond");
  },
};

try {
  for await (const name of createInterface({ input: process.stdin })) {
    const step = steps[name];
    assert.ok(step, `there is no step ${name}`);
    await step();
    assert.deepEqual(violations, []);
    console.log("ok");
  }
} catch (error) {
  console.error(error, violations);
  await screenshot("failure");
  console.error(`screenshots are in ${screenshots}`);
  process.exitCode = 1;
} finally {
  await browser.close();
  process.stdin.destroy();
}

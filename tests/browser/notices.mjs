// Watches a federated room in Converse.js while tests/testkit/tests/sites/system/converse.rs interrupts the network between its sites.
//
//   node notices.mjs '{"websocket": URL, "jid": JID, "password": TEXT, "room": JID, "peer": DOMAIN, "screenshots": DIR}'
//
// Each line on standard input names a step. The script prints "ok" once the page shows that state, and otherwise exits with 1.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import path from "node:path";
import { createInterface } from "node:readline";
import puppeteer from "puppeteer-core";

/** @type {{ websocket: string, jid: string, password: string, room: string, peer: string, screenshots: string }} */
const { websocket, jid, password, room, peer, screenshots } = JSON.parse(process.argv[2] ?? "");
const TIMEOUT_MILLIS = 90_000;
// The script answers the browser's requests itself, so nothing listens at this address.
const ORIGIN = "http://localhost";
const DIST = new URL("node_modules/converse.js/dist/", import.meta.url).pathname;
/** @type {Record<string, string>} */
const CONTENT_TYPES = { ".js": "text/javascript", ".css": "text/css", ".json": "application/json" };

const settings = {
  assets_path: "/",
  authentication: "login",
  auto_join_rooms: [room],
  auto_login: true,
  discover_connection_methods: false,
  i18n: "en",
  jid,
  muc_nickname_from_jid: true,
  password,
  persistent_store: "sessionStorage",
  view_mode: "fullscreen",
  websocket_url: websocket,
};
const html = `<!doctype html><meta charset="utf-8"><link rel="stylesheet" href="/converse.min.css">
<body class="reset"><script type="module">
import "/converse.min.js";
window.converse.initialize(${JSON.stringify(settings)});
</script>`;

const browser = await puppeteer.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  // Chromium does not know that the intercepted page is local, and would block its WebSocket to the loopback address.
  args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-features=LocalNetworkAccessChecks"],
  // Chromium exits when the pipe closes, even if this process is killed.
  pipe: true,
});

/** Logs in from a new tab, which has no stored messages. */
async function openClient() {
  const tab = await browser.newPage();
  tab.setDefaultTimeout(TIMEOUT_MILLIS);
  await tab.setViewport({ width: 1100, height: 800 });
  await tab.setRequestInterception(true);
  tab.on("request", async (request) => {
    const { pathname } = new URL(request.url());
    if (pathname === "/") return request.respond({ contentType: "text/html", body: html });
    const body = await readFile(path.join(DIST, pathname)).catch(() => undefined);
    const contentType = CONTENT_TYPES[path.extname(pathname)] ?? "application/octet-stream";
    return request.respond(body ? { contentType, body } : { status: 404 });
  });
  await tab.goto(ORIGIN);
  return tab;
}

let page = await openClient();

/**
 * Waits until the room shows messages that contain these texts, in this order.
 * @param {string[]} texts
 */
async function showsMessages(...texts) {
  await page.waitForFunction(
    (expected) => {
      const bodies = [...document.querySelectorAll("converse-chat-message-body")];
      const visible = bodies.filter((body) => body.checkVisibility()).map((body) => body.textContent ?? "");
      const positions = expected.map((text) => visible.findIndex((body) => body.includes(text)));
      return positions.every((position, index) => position > (positions[index - 1] ?? -1));
    },
    {},
    texts,
  );
}

/** @param {string} name */
async function screenshot(name) {
  await page.screenshot({ path: path.join(screenshots, `converse-${name}.png`) });
}

const shared = `This room is shared with ${peer}`;
const unreachable = `${peer} has been unreachable since`;
const restored = `${peer} is reachable again. 1 message written`;

/** @type {Record<string, () => Promise<void>>} */
const steps = {
  async shared() {
    // The statement must not keep Converse.js from loading the older message.
    await showsMessages("Good morning", shared);
    await page.$eval(".show-muc-details-modal", (entry) => entry.dispatchEvent(new MouseEvent("click")));
    await page.waitForFunction((text) => document.querySelector(".modal.show")?.textContent?.includes(text), {}, shared);
    await screenshot("shared");
    await page.keyboard.press("Escape");
  },

  async unreachable() {
    await showsMessages("Shall we deploy?", unreachable);
  },

  async restored() {
    await showsMessages("Do NOT deploy", "No objections", restored);
    await screenshot("live");
  },

  async archive() {
    await page.close();
    page = await openClient();
    await showsMessages("Good morning", "Shall we deploy?", unreachable, "No objections", restored);
    await screenshot("archive");
  },
};

try {
  for await (const name of createInterface({ input: process.stdin })) {
    const step = steps[name];
    assert.ok(step, `there is no step ${name}`);
    await step();
    console.log("ok");
  }
} catch (error) {
  console.error(error);
  await screenshot("failure");
  console.error(`screenshots are in ${screenshots}`);
  process.exitCode = 1;
} finally {
  await browser.close();
  process.stdin.destroy();
}

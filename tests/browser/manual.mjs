// Opens the built manual from the file system, as on a ship. Checks its links and its search.
//
//   node manual.mjs '{"directory": DIR, "screenshots": DIR}'
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import puppeteer from "puppeteer-core";

/** @type {{ directory: string, screenshots: string }} */
const { directory, screenshots } = JSON.parse(process.argv[2] ?? "");
const root = pathToFileURL(`${directory}/`).href;
const files = fs.readdirSync(directory, { recursive: true, encoding: "utf8" });

/** @type {(file: string) => string} */
const read = (file) => fs.readFileSync(path.resolve(directory, file), "utf8");

/** @type {string[]} */
const problems = [];
for (const file of files.filter((name) => name.endsWith(".html"))) {
  for (const [, link = ""] of read(file).matchAll(/<(?:a|img)\b[^>]* (?:href|src)="([^"]*)"/g)) {
    const url = new URL(link, root + file);
    if (url.protocol !== "file:") continue;
    const target = fileURLToPath(url);
    const exists = url.href.startsWith(root) && fs.existsSync(target);
    if (!exists || (url.hash && !read(target).includes(`id="${decodeURIComponent(url.hash.slice(1))}"`))) {
      problems.push(`${file} has the broken link ${link}`);
    }
  }
}
for (const file of files.filter((name) => /^docs.*\.md$/.test(name))) {
  if (!files.includes(file.replace(/md$/, "html"))) problems.push(`docs/README.md does not list ${file}`);
}

const browser = await puppeteer.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"],
  pipe: true,
});
const page = await browser.newPage();
page.setDefaultTimeout(90_000);
page.on("pageerror", (error) => problems.push(`script error: ${error}`));
page.on("request", (request) => {
  if (!request.url().startsWith(root) && !request.url().startsWith("data:")) problems.push(`foreign request: ${request.url()}`);
});

for (const width of [390, 1280]) {
  /** @type {(name: string) => Promise<unknown>} */
  const capture = (name) => page.screenshot({ path: path.join(screenshots, `manual-${name}-${width}.png`) });
  await page.setViewport({ width, height: 844 });
  await page.goto(`${root}docs/README.html`);
  await capture("contents");
  await page.goto(`${root}index.html`);
  await page.locator("#mdbook-search-toggle").click();
  await page.locator("#mdbook-searchbar:focus").wait();
  await page.keyboard.type("private registry");
  const result = await page.waitForSelector('#mdbook-searchresults a[href*="docs/offline.html"]');
  await capture("search");
  await Promise.all([page.waitForNavigation(), result?.click()]);
  assert.match(await page.title(), /^Installing without the Internet/);
  await capture("page");
}
await browser.close();
assert.deepEqual(problems, []);

// Files and pictures, from one site to the other.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { inspect } from "./inspect.mjs";
import { AUTO_FETCH_BYTES, MAX_FILE_BYTES } from "./site.mjs";
import { device, hq, options, ship, test } from "./world.mjs";

/** @typedef {import("./world.mjs").User} User */

const ODD_NAME = "<img src=x onerror=alert(1)> *ü* & 100%.html";
const SCRIPT = "<script>localStorage.ran = 'uploaded script'</script>";
const NEWEST = "article:last-of-type";

/** @type {typeof inspect} */
const inspectIfThorough = async (user, name) => (options.thorough ? inspect(user, name) : undefined);

/** @type {(name: string, content: string | Buffer) => string} */
function onDisk(name, content) {
  const file = path.join(hq.directory, name);
  fs.writeFileSync(file, content);
  return file;
}

/** @type {(user: User, ...files: string[]) => Promise<void>} */
async function pick(user, ...files) {
  const [chooser] = await Promise.all([user.page.waitForFileChooser(), user.press("[aria-label='Attach files']")]);
  await chooser.accept(files);
  await user.waitFor(".chosen .file");
}

/** @type {(user: User, ...files: string[]) => Promise<void>} */
async function drop(user, ...files) {
  const protocol = await user.page.createCDPSession();
  await user.page.focus(".composer textarea");
  const drag = { x: 600, y: 300, data: { items: [], files, dragOperationsMask: 1 } };
  await protocol.send("Input.dispatchDragEvent", { type: "dragEnter", ...drag });
  await protocol.send("Input.dispatchDragEvent", { type: "dragOver", ...drag });
  await user.waitFor(".drop");
  await inspectIfThorough(user, "files-drop");
  await protocol.send("Input.dispatchDragEvent", { type: "drop", ...drag });
  await user.waitFor(".chosen .file");
}

/** Runs in the page. */
async function pastePicture(name = "swell.jpg") {
  const canvas = new OffscreenCanvas(900, 600);
  const pen = /** @type {OffscreenCanvasRenderingContext2D} */ (canvas.getContext("2d"));
  for (let y = -40; y < canvas.height; y += 20) {
    pen.fillStyle = `hsl(${190 + y / 20} 65% ${85 - y / 10}%)`;
    for (let x = 0; x < canvas.width; x++) pen.fillRect(x, y + 20 * Math.sin(x / 70 + y / 50), 1, 60);
  }
  const blob = await canvas.convertToBlob({ type: "image/jpeg", quality: 1 });
  const clipboardData = new DataTransfer();
  clipboardData.items.add(new File([blob], name, { type: blob.type }));
  document.activeElement?.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true }));
}

/** @type {(user: User) => Promise<string>} */
async function downloadUrl(user) {
  const link = await user.waitFor(`${NEWEST} a[download]`);
  return link.evaluate((element) => /** @type {HTMLAnchorElement} */ (element).href);
}

/** @type {(alice: User, bob: User) => Promise<string>} Returns the URL of the picture that Bob sees. */
async function sharePicture(alice, bob) {
  const heights = await bob.page.evaluateHandle(() => {
    const seen = new Set();
    const measure = () => document.querySelectorAll(".file").forEach((file) => seen.add(file.clientHeight));
    new MutationObserver(measure).observe(document.body, { subtree: true, childList: true, attributes: true });
    return seen;
  });
  await alice.page.evaluate(pastePicture);
  await alice.waitFor(".chosen img");
  await alice.write("Forecast for today");
  const picture = await bob.waitFor(".picture img[src$=reduced]:only-child");
  assert.equal(new URL(await downloadUrl(bob)).origin, ship.url);
  assert.equal(await heights.evaluate((seen) => seen.size), 1, "the transcript does not jump");

  await alice.act("swell.jpg", "Edit");
  await alice.waitFor(".intent");
  await alice.write("Forecast for tonight");
  await bob.waitForMessage("Forecast for tonight");
  assert.deepEqual(await bob.texts(`${NEWEST} :is(.text, .file-name)`), ["Forecast for tonight", "swell.jpg"]);
  return picture.evaluate((element) => /** @type {HTMLImageElement} */ (element).src);
}

/** @type {(alice: User, bob: User) => Promise<void>} */
async function shareLargeFile(alice, bob) {
  const content = "x".repeat(AUTO_FETCH_BYTES + 1);
  await pick(alice, onDisk("engine.log", content), onDisk("film.mp4", "x".repeat(MAX_FILE_BYTES + 1)));
  await alice.waitFor(".composer [role=alert]", "“film.mp4” is too large. This site accepts files of up to 1\u00A0MiB.");
  await inspectIfThorough(alice, "files-chosen");

  const protocol = await alice.page.createCDPSession();
  await protocol.send("Fetch.enable", { patterns: [{ urlPattern: "*engine.log*" }] });
  const paused = new Promise((resolve) => protocol.once("Fetch.requestPaused", ({ requestId }) => resolve(requestId)));
  await alice.page.keyboard.press("Enter");
  await alice.waitFor(".pending progress");
  await inspectIfThorough(alice, "files-uploading");
  await protocol.send("Fetch.failRequest", { requestId: await paused, errorReason: "ConnectionReset" });
  await protocol.send("Fetch.disable");
  await alice.waitFor(".pending .problem", "interrupted");
  await inspectIfThorough(alice, "files-failed");
  await alice.press(".pending button", "Send again");

  await bob.waitFor(".file button", "Fetch");
  await inspect(bob, "files");
  await alice.act("engine.log", "Delivery status");
  await alice.waitFor("dialog [data-state=file-on-request]", ship.domain);
  await inspectIfThorough(alice, "files-delivery");
  await alice.page.keyboard.press("Escape");
  await bob.press(".file button", "Fetch");
  const url = await downloadUrl(bob);
  assert.ok((await bob.page.evaluate(async (link) => (await fetch(link)).text(), url)) === content);
  assert.equal((await fetch(url)).status, 403, "the link needs a login");
}

/** @type {(alice: User, bob: User) => Promise<void>} Uses their private conversation. */
async function shareScripts(alice, bob) {
  const files = { [ODD_NAME]: SCRIPT, "plan.svg": `<svg xmlns="http://www.w3.org/2000/svg">${SCRIPT}</svg>` };
  const urls = [];
  for (const [name, content] of Object.entries(files)) {
    await drop(alice, onDisk(name, content));
    await alice.page.keyboard.press("Enter");
    await bob.press(`.sidebar a:has([title="alice@${hq.domain}"])`);
    await bob.waitFor(`${NEWEST} [data-state=complete] .file-name`, name);
    assert.equal(await bob.page.$(`${NEWEST} .file img`), null);
    urls.push(await downloadUrl(bob));
  }
  await inspectIfThorough(bob, "files-names");
  const protocol = await bob.page.createCDPSession();
  await protocol.send("Page.setDownloadBehavior", { behavior: "deny" });
  // A download aborts the navigation.
  for (const url of urls) await assert.rejects(bob.page.goto(url), /ERR_ABORTED/);
  assert.doesNotMatch(await bob.stored(), /uploaded script/);
}

test("files reach the other site by paste, picker and drop, never run, and end with their message", async () => {
  const alice = await device("alice");
  const bob = await device("bob", ship);
  await alice.join(hq.room("operations"));
  await bob.join(ship.room("operations"));
  await alice.waitFor(".site[data-state=reachable]");

  const picture = await sharePicture(alice, bob);
  await shareLargeFile(alice, bob);

  await bob.press("[aria-label='Search here']");
  await bob.search("swell", 1);
  assert.deepEqual(await bob.texts(".result :is(.text, .found-file)"), ["Forecast for tonight", "swell.jpg"]);
  await inspectIfThorough(bob, "files-search");
  await bob.press(".result");
  await bob.waitFor(".picture");

  await alice.act("swell.jpg", "Delete");
  await alice.submitDialog();
  await bob.waitForNo(".picture");
  const status = await bob.page.evaluate(async (url) => (await fetch(url, { cache: "force-cache" })).status, picture);
  assert.equal(status, 404);

  await alice.press(".sidebar button", "New conversation");
  await alice.fill("dialog input", `bob@${ship.domain}`);
  await alice.waitFor("[aria-selected=true]", "bob");
  await alice.page.keyboard.press("Enter");
  await alice.waitFor(".welcome");
  await shareScripts(alice, bob);
});

test("a picture opens in a viewer, which leads to the next one and ends with its message", async () => {
  const alice = await device("alice");
  await alice.create("Album");
  for (const name of ["morning.jpg", "evening.jpg"]) {
    await alice.page.focus("textarea");
    await alice.page.evaluate(pastePicture, name);
    await alice.waitFor(".chosen img");
    await alice.page.keyboard.press("Enter");
    await alice.waitFor("article:has(.picture[href])", name);
  }
  const paths = await alice.page.$$eval(".picture", (links) => links.map((link) => link.getAttribute("href")));
  await alice.page.click(`${NEWEST} .picture`);
  await alice.waitFor(`dialog:modal img[src="${paths[1]}"]:only-child`);
  await inspect(alice, "viewer");
  await alice.page.keyboard.press("ArrowLeft");
  await alice.waitFor(`dialog img[src="${paths[0]}"]`);
  await alice.waitFor("dialog [role=status]", "1 / 2");
  await alice.page.keyboard.press("Escape");
  await alice.press(`${NEWEST} .picture:focus`);

  const other = await device("alice");
  await other.act("evening.jpg", "Delete");
  await alice.waitFor("dialog img");
  await other.submitDialog();
  await alice.waitForNo("dialog");
});

/** `../photographs/generate` writes a place as text, and as Exif. The numbers are the seconds of the latitude in both byte orders. */
const hasLocation = (/** @type {Buffer} */ file) =>
  /Harbourtown|48[.,]\d\d/.test(file.toString("latin1")) || /33a1000072050000|0000a13300000572/.test(file.toString("hex"));

/** Runs in the page. Returns the dimensions and the pixels as the browser shows them, if it knows the format. */
async function render(/** @type {number[]} */ bytes) {
  const image = await createImageBitmap(new Blob([new Uint8Array(bytes)])).catch(() => undefined);
  if (!image) return undefined;
  const pen = new OffscreenCanvas(image.width, image.height).getContext("2d");
  pen?.drawImage(image, 0, 0);
  return [image.width, image.height, pen?.getImageData(0, 0, image.width, image.height).data.join()];
}

test("a photograph loses its location before the upload, and nothing else", async () => {
  const alice = await device("alice");
  await alice.create("Holiday");
  /** @type {(file: string) => Promise<Buffer>} */
  const post = async (file) => {
    await pick(alice, file);
    await alice.page.focus("textarea");
    await alice.page.keyboard.press("Enter");
    await alice.waitFor(`${NEWEST} [data-state=complete] .file-name`, path.basename(file));
    const download = async (/** @type {string} */ url) => [...new Uint8Array(await (await fetch(url)).arrayBuffer())];
    return Buffer.from(await alice.page.evaluate(download, await downloadUrl(alice)));
  };
  const directory = path.join(import.meta.dirname, "../photographs");
  for (const name of fs.readdirSync(directory).filter((file) => file.includes("."))) {
    const original = fs.readFileSync(path.join(directory, name));
    const served = await post(path.join(directory, name));
    assert.ok(hasLocation(original) && !hasLocation(served), `${name} has its location`);
    assert.ok(served.includes("Sunrise") && served.length === original.length, `${name} has lost something else`);
    const shown = await alice.page.evaluate(render, [...served]);
    assert.deepEqual(shown, await alice.page.evaluate(render, [...original]), name);
    if (/jpg|png/.test(name)) assert.deepEqual(shown?.slice(0, 2), [16, 24], `${name} is upright`);
  }

  // An archive has checksums, which a change to the photograph inside it would break.
  const archive = Buffer.concat([Buffer.from("PK\x03\x04"), fs.readFileSync(path.join(directory, "photo.jpg"))]);
  assert.deepEqual(await post(onDisk("holiday.zip", archive)), archive);
});

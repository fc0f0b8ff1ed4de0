// Typed work survives a change of rooms and a reload, with the keyboard alone and on a phone.
import assert from "node:assert/strict";
import path from "node:path";
import { inspect } from "./inspect.mjs";
import { until } from "./site.mjs";
import { bot, device, options, PHONE, ship, test } from "./world.mjs";

/**
 * @typedef {import("./world.mjs").User} User
 * @typedef {object} Hands The way in which a user operates the page.
 * @property {(selector: string, text?: string) => Promise<void>} use Activates a control.
 * @property {(text: string) => Promise<void>} select Shows the actions of a message.
 * @property {(name: string) => Promise<void>} goTo Opens a room of the list.
 */

const PICTURE = path.join(import.meta.dirname, "../photographs/photo.png");
const MAX_KEY_PRESSES = 60;

/** @type {(user: User) => Hands} */
function keyboard(user) {
  /** @type {(key: "Tab" | "Arrow", selector: string, text?: string) => Promise<void>} */
  const reach = async (key, selector, text) => {
    const target = await user.waitFor(selector, text);
    for (let presses = 0; !(await target.evaluate((element) => element === document.activeElement)); presses++) {
      assert.ok(presses < MAX_KEY_PRESSES, `${key} does not reach ${selector}`);
      const precedes = await target.evaluate(
        (element) => (document.activeElement?.compareDocumentPosition(element) ?? 0) & Node.DOCUMENT_POSITION_PRECEDING,
      );
      if (key === "Tab") await (precedes ? user.chord("Shift", "Tab") : user.chord("Tab"));
      else await user.chord(precedes ? "ArrowUp" : "ArrowDown");
    }
  };
  /** @type {Hands["use"]} */
  const use = (selector, text) => reach("Tab", selector, text).then(() => user.chord("Enter"));
  return {
    use,
    select: (text) => reach("Tab", ".transcript").then(() => reach("Arrow", "article", text)),
    goTo: (name) => use(".sidebar a", name),
  };
}

/** @type {(user: User) => Hands} */
function fingers(user) {
  /** @type {Hands["use"]} */
  const use = async (selector, text) => (await user.waitFor(selector, text)).tap();
  return {
    use,
    select: (text) => use("article .text", text),
    goTo: (name) => use(".back").then(() => use("[data-page=rooms] .sidebar a", name)),
  };
}

/** @type {(user: User, expected: string) => Promise<void>} */
async function assertBox(user, expected) {
  assert.equal(await user.page.$eval("textarea", (field) => field.value), expected);
}

/** @type {(user: User, room: string) => Promise<boolean>} Returns whether the browser has warned. */
async function reload(user, room) {
  let hasWarned = false;
  const accept = (/** @type {import("puppeteer-core").Dialog} */ dialog) => {
    hasWarned = true;
    void dialog.accept();
  };
  user.page.on("dialog", accept);
  await user.page.reload();
  user.page.off("dialog", accept);
  await user.waitForRoom(room);
  return hasWarned;
}

/** @type {(user: User, isPhone: boolean) => Promise<void>} */
async function keepsWork(user, isPhone) {
  const { use, select, goTo } = isPhone ? fingers(user) : keyboard(user);
  const other = await user.create("Galley");
  const room = await user.create("Deck");
  const erin = await bot("erin");
  await erin.join(room, "Erin");
  await user.write("Muster on deck 3");
  await user.waitForMessage("deck 3");
  await erin.say(room, "Who has the key?");
  // This reloads the page.
  if (isPhone) await user.page.setViewport({ ...PHONE, isMobile: true, hasTouch: true });
  await user.waitForRoom(room);
  const type = async (/** @type {string} */ text) => {
    await user.waitFor("textarea:focus");
    await user.page.keyboard.type(text);
  };
  /** @type {(intent: string, text: string) => Promise<void>} */
  const leaveAndReload = async (intent, text) => {
    await goTo("Galley");
    await user.waitForRoom(other);
    await assertBox(user, "");
    await user.waitFor(".sidebar a:has(.draft)", "Deck");
    await goTo("Deck");
    await user.waitFor(".intent", intent);
    await assertBox(user, text);
    assert.equal(await reload(user, room), false, "stored text needs no warning");
    await user.waitFor(".intent", intent);
    await assertBox(user, text);
  };

  await select("the key");
  await use("[aria-label=Reply]");
  await type("I do");
  await leaveAndReload("Replying to ErinWho has the key?", "I do");
  assert.doesNotMatch(await user.page.evaluate(() => JSON.stringify(sessionStorage)), /the key/);
  await use("[aria-label=Send]");
  await user.waitFor("article:has(.quote)", "I do");

  const attach = async () => {
    const [chooser] = await Promise.all([user.page.waitForFileChooser(), use("[aria-label='Attach files']")]);
    await chooser.accept([PICTURE]);
    await user.waitFor(".chosen .file");
  };
  await attach();
  if (isPhone) await use("textarea");
  await type("Sunrise");
  assert.equal(await reload(user, room), true, "the browser warns of the file");
  await user.waitFor(".composer [role=alert]", "photo.png");
  await assertBox(user, "Sunrise");
  if (options.thorough && !isPhone) await inspect(user, "lost-file");
  await attach();
  await user.waitForNo(".composer [role=alert]");
  await use("[aria-label=Send]");

  await user.waitFor(".picture[href]");
  const entries = await user.page.evaluate(() => history.length);
  if (!isPhone) await select("photo.png");
  for (const close of [() => user.page.evaluate(() => history.back()), () => use("dialog [aria-label=Close]")]) {
    await use(".picture[href]");
    await user.waitFor("dialog:modal img");
    await close();
    await user.waitForNo("dialog");
    await until("the viewer's entry has gone", () => user.page.evaluate(() => history.state === null));
    await user.waitForRoom(room);
  }
  assert.ok((await user.page.evaluate(() => history.length)) <= entries + 1);

  // A reply interrupts the edit, and the target is no longer loaded when the edit goes on.
  await select("deck 3");
  await use("[aria-label=Edit]");
  await type(", not 5");
  await select("the key");
  await use("[aria-label=Reply]");
  await user.waitFor(".intent", "Replying");
  await assertBox(user, "");
  await use(".intent [aria-label=Cancel]");
  await user.waitFor(".intent", "Editing");
  await leaveAndReload("Editing your messageMuster on deck 3", "Muster on deck 3, not 5");
  await erin.say(room, ...Array.from({ length: 120 }, (_, index) => `Filler ${index}`));
  await until("the last filler is loaded", async () => {
    await user.page.$eval(".transcript", (box) => box.scrollTo(0, box.scrollHeight));
    return (await user.texts("article .text")).includes("Filler 119");
  });
  await user.page.$eval("article:last-of-type a.time", (link) => link.click());
  await reload(user, room);
  await user.waitFor(".linked", "Filler 119");
  await user.waitForNo("article", "Muster");
  await user.waitFor(".intent", "Muster on deck 3");
  const correction = erin.exchange("", "<replace");
  await use("[aria-label=Send]");
  await correction;
  await user.waitForNo(".intent");

  await use("textarea");
  await type("A secret draft");
  const questions = /** @type {string[]} */ ([]);
  user.page.on("dialog", (dialog) => void dialog.accept().then(() => questions.push(dialog.type())));
  if (isPhone) await use(".back").then(() => user.waitFor("[data-page=rooms]"));
  await Promise.all([user.page.waitForNavigation(), use("#logout button")]);
  await user.waitFor("[name=password]");
  assert.deepEqual(questions, ["confirm"]);
  assert.doesNotMatch(await user.stored(), /secret/);
}

test("with the keyboard alone, a reply, an edit and a caption survive, and without storage a reload warns", async () => {
  await keepsWork(await device("kai"), false);

  const bob = await device("bob", ship);
  const room = ship.room("bridge");
  await bob.join(room);
  await bob.fill("textarea", "Only in this page");
  assert.equal(await bob.stored(), "[{},{}]");
  assert.equal(await reload(bob, room), true);
  assert.equal(await reload(bob, room), false);
});

test("on a phone, a reply, an edit and a caption survive, and Back closes the picture viewer", async () => {
  await keepsWork(await device("pia"), true);
});

// The deprecated page that a node serves if `--web-client` names a directory of Converse.js.
//
//   node converse-page.mjs '{"url": URL, "screenshots": DIR}'
import assert from "node:assert/strict";
import { run } from "./web-client.mjs";

/** @type {{url: string, screenshots: string}} */
const { url, screenshots } = JSON.parse(process.argv[2] ?? "");

await run({ origins: [url], screenshots }, async (newVisitor) => {
  const guest = await newVisitor("converse");
  await guest.joinAsGuest(url, "Alice");
  const field = await guest.waitFor("[data-connection=connected] converse-muc .chat-textarea:not([disabled])");
  await field.type("Written in Converse.js\n");
  await guest.waitFor("converse-chat-message-body", "Written in Converse.js");

  const picker = await guest.waitFor("converse-muc input[type=file]");
  await picker.evaluate((input) => {
    const selection = new DataTransfer();
    selection.items.add(new File(["document.title = 'ran'"], "upload.js", { type: "text/javascript" }));
    /** @type {HTMLInputElement} */ (input).files = selection.files;
    input.dispatchEvent(new Event("change", { bubbles: true }));
  });
  const link = await guest.waitFor('converse-chat-message a[href$="/upload.js"]');
  const file = await link.evaluate((element) => element.getAttribute("href") ?? "");
  assert.equal(await (await fetch(file)).text(), "document.title = 'ran'");
  await assert.rejects(guest.page.addScriptTag({ url: file }), "an upload must not run as a script of the site");
});

// The deprecated page that a node serves if `--web-client` names a directory of Converse.js.
//
//   node converse-page.mjs '{"url": URL, "screenshots": DIR}'
import { run } from "./web-client.mjs";

/** @type {{url: string, screenshots: string}} */
const { url, screenshots } = JSON.parse(process.argv[2] ?? "");

await run({ origins: [url], screenshots }, async (newVisitor) => {
  const guest = await newVisitor("converse");
  await guest.joinAsGuest(url, "Alice");
  const field = await guest.waitFor("[data-connection=connected] converse-muc .chat-textarea:not([disabled])");
  await field.type("Written in Converse.js\n");
  await guest.waitFor("converse-chat-message-body", "Written in Converse.js");
});

// Runs one story of the web client in Chromium, on two federated sites that this script starts for it.
//
//   node chat.mjs OPTIONS
//
// OPTIONS is the JSON of `Options` in chat/options.mjs. muc-node/tests/node/web/system/chat.rs lists the stories.
import { options, runStory } from "./chat/world.mjs";

const [file, phrase = ""] = options.story.split("::");
await import(`./chat/${file?.replaceAll("_", "-")}.mjs`);
await runStory(phrase);

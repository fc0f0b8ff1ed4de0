// Tests the web client in Chromium, on two federated sites that this script starts.
//
//   node chat.mjs OPTIONS
//
// OPTIONS is the JSON of `Options` in chat/world.mjs. The tests share the sites and the browser, and run in turn.
import "./chat/working-day.mjs";
import "./chat/messages.mjs";
import "./chat/rooms.mjs";
import "./chat/unread.mjs";
import "./chat/search.mjs";
import "./chat/conversations.mjs";
import "./chat/accounts.mjs";
import "./chat/user-text.mjs";
import "./chat/screens.mjs";
import "./chat/people.mjs";
import "./chat/economy.mjs";
import "./chat/outages.mjs";
import "./chat/delivery.mjs";
import "./chat/files.mjs";
import { runTests } from "./chat/world.mjs";

await runTests();

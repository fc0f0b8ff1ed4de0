// Text from users stays text.
import assert from "node:assert/strict";
import { escape } from "./bot.mjs";
import { addPerson, bot, device, hq, test } from "./world.mjs";

/** Addresses cannot contain direction overrides, so neither can a nickname. */
const NICK = "<img src=x id=injected> javascript:alert(1)";
const TEXT = `${NICK} <a href="javascript:alert(1)">x</a> \u202Egpj.exe`;

test("markup, javascript: links and direction overrides have no effect in any field", async () => {
  const user = await device("tess");
  /** @param {string[]} selectors The places that must show the text literally. */
  const check = async (...selectors) => {
    for (const selector of selectors) await user.waitFor(selector, NICK);
    assert.deepEqual(await user.texts("#injected, [href^=javascript]"), []);
    assert.doesNotMatch(await user.page.content(), /\u202E/);
  };
  const room = hq.room("markup");
  const text = escape(TEXT);
  const erin = await bot("erin");
  /** @type {(namespace: string, content: string) => Promise<void>} */
  const query = (namespace, content) =>
    erin.exchange(
      `<iq type='set' id='query' to='${room}'><query xmlns='http://jabber.org/protocol/muc#${namespace}'>${content}</query></iq>`,
      "result",
    );
  await erin.join(room, NICK, `<status>${text}</status>`);
  const fields = ["roomname", "roomdesc"].map(
    (name) => `<field var='muc#roomconfig_${name}'><value>${text}</value></field>`,
  );
  await query("owner", `<x xmlns='jabber:x:data' type='submit'>${fields.join("")}</x>`);
  await user.page.reload();
  await check(".directory li b", ".directory li small");

  erin.socket.write(
    `<message to='${room}'><x xmlns='http://jabber.org/protocol/muc#user'><invite to='tess@${hq.domain}'><reason>${text}</reason></invite></x></message>`,
  );
  await check(".invitation p", ".invitation small");
  await user.press(".invitation button", "Join");
  await user.waitFor(".edge", "no earlier messages");
  erin.socket.write(`<message type='groupchat' to='${room}'><subject>${text}</subject></message>`);
  await erin.say(room, `${TEXT}\n> ${TEXT}\n\`\`\`\n${TEXT}`);
  await user.act("gpj.exe", "Reply");
  await check(".intent");
  await user.write(`${TEXT} \u001B[0m`);
  await user.choose(NICK);
  await check(
    "title",
    "h1",
    ".header p",
    ".sidebar a",
    ".notice",
    ".author",
    "pre",
    "blockquote",
    ".quote",
    ".person small",
    "dialog h2",
  );

  await user.press("dialog button", "Write without storing");
  erin.socket.write(`<message type='chat' to='${room}/tess'><body>${text}</body></message>`);
  await check(".private .text");
  await user.press(".sidebar a", "Search messages");
  await user.search("injected", 2);
  await check(".result .author", ".result .text", ".place", ".filters option");
  await user.page.goto(`${hq.url}/chat#${new URLSearchParams({ page: "search", text: TEXT, author: NICK })}`);
  await user.waitFor("mark", "javascript:alert");
  await check(".result .text");

  await addPerson("trudy", NICK);
  await user.press(".sidebar button", "New conversation");
  await user.fill("dialog input", "trudy");
  await check("dialog [role=option]");
  await user.page.keyboard.press("Enter");
  await user.waitFor(".header p", "trudy@");
  await user.write(TEXT);
  await user.choose("Block");
  await check("title", "h1", ".sidebar [aria-current=page]", "article .text", ".profile", "dialog h2");
  await user.page.keyboard.press("Escape");
  await user.chord("Control", "k");
  await check("dialog [role=option]");
  await user.page.keyboard.press("Escape");
  await user.open(room);
  await query("admin", `<item nick='tess' role='none'><reason>${text}</reason></item>`);
  await check(".entrance p");
});

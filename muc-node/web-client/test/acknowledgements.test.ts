// Who counts as having acknowledged an urgent message.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "ltx";
import { acknowledgementsOf, awaitedMentions } from "../src/state/acknowledgements";
import { buildTranscript } from "../src/state/transcript";
import { parseEntry } from "../src/xmpp/entry";
import * as ns from "../src/xmpp/ns";
import { urgencyHeader } from "../src/xmpp/outgoing";
import { groupchat } from "./support";

const entry = (id: string, nick: string, content: string) => ({
  ...parseEntry(parse(groupchat(id, nick, content)), 0),
  author: nick,
});
const urgent = (more = "") => entry("u", "alice", `<body>Fire</body>${urgencyHeader().toString()}${more}`);
const reaction = (id: string, nick: string, emoji = "<reaction>✅</reaction>") =>
  entry(id, nick, `<reactions xmlns='${ns.REACTIONS}' id='u'>${emoji}</reactions>`);

test("an anonymous room awaits people by occupant id, and says nothing about an address", () => {
  const named = ["id='alice'", "id='bob'", "id='carl'", "id='carl'", "jid='bob@example.org'", "all='true'"];
  const [message] = buildTranscript([
    urgent(named.map((attribute) => `<mention xmlns='${ns.NOTICE}' ${attribute}/>`).join("")),
    ...["alice", "bob", "carl"].map((nick) => reaction(nick, nick)),
    reaction("withdrawal", "carl", ""),
  ]);
  assert.ok(message);
  assert.deepEqual(
    acknowledgementsOf(message).map(({ nick }) => nick),
    ["bob"],
  );
  assert.deepEqual(
    awaitedMentions(message, false).map(({ id }) => id),
    ["carl"],
  );
});

test("only a check mark and a thumb acknowledge", () => {
  const emojis = ["😱", "👎", "👀", "✅", "👍", "👍🏽", "👍\uFE0F"];
  const reactions = emojis.map((emoji) => reaction(emoji, `by ${emoji}`, `<reaction>${emoji}</reaction>`));
  assert.deepEqual(
    buildTranscript([urgent(), ...reactions])
      .flatMap(acknowledgementsOf)
      .map(({ id }) => id),
    emojis.slice(3),
  );
});

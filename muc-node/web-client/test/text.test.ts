import assert from "node:assert/strict";
import { test } from "node:test";
import { parseCommand, splitName } from "../src/text/commands";
import { matches } from "../src/text/format";
import { localpartFor } from "../src/text/localpart";
import { hasPhrase } from "../src/text/words";

test("actions, paths and indented text are not commands", () => {
  for (const text of ["/me waves", "/etc/hosts", " /kick Al", "// note"]) assert.equal(parseCommand(text), undefined);
  assert.deepEqual(parseCommand("/MSG Al one\ntwo"), { name: "msg", rest: "Al one\ntwo" });
});

test("a command addresses the longest whole name", () => {
  assert.deepEqual(splitName("@al bo hi", ["Al", "Al Bo"]), { name: "Al Bo", rest: "hi" });
  assert.deepEqual(splitName("Alf hi", ["Al"]), { name: "Alf", rest: "hi" });
});

test("a highlight word is a whole word in any case and script, and never a pattern", () => {
  for (const [text, word, expected] of [
    ["also @AL!", "Al", true],
    ["a c++ (dev)", "c++ (dev)", true],
    ["明日、田中さんと", "田中", true],
    ["민수님 안녕", "민수", true],
    ["İİ İPEK geldi", "ipek", true],
    ["IŞIK", "Işık", true],
    ["ß STRASSE", "Straße", true],
    ["ΝΊΚΟΣ;", "Νίκος", true],
    ["Zoe\u0308", "Zoë", true],
    ["Zoë", "Zo", false],
    ["रामायण", "राम", false],
    ["Zoe\u0308", "Zoe", false],
  ] as const) {
    assert.equal(hasPhrase(text, word), expected, text);
  }
});

test("a filter ignores case, accents and width", () => {
  for (const [name, filter] of Object.entries({
    İzmir: "iz",
    Łódź: "lodz",
    Straße: "STRASS",
    ops: "ｏｐ",
    Οδός: "οδος",
  }))
    assert.ok(matches(name, filter), name);
});

test("a room's name gives an address that the node accepts unchanged", () => {
  const names = ["Große Straße", "ΟΔΟΣ 1", "हिंदी टीम", "צוות ים", "צוות 1", "فريق IT", "🎉"];
  const localparts = ["grosse-strasse", "οδοσ-1", "हिंदी-टीम", "צוות-ים", undefined, undefined, undefined];
  assert.deepEqual(names.map(localpartFor), localparts);
});

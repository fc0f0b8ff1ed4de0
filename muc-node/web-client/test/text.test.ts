import assert from "node:assert/strict";
import { test } from "node:test";
import { parseCommand, splitName } from "../src/text/commands";
import { findWord, splitMentions } from "../src/text/mentions";
import { parseStyling, type Styled } from "../src/text/styling";

const outline = (node: Styled): string =>
  typeof node === "string" ? node : `${node.tag}[${node.tag === "a" ? node.url : node.children.map(outline).join("")}]`;

for (const [text, expected] of Object.entries({
  "*a _b_* ~c~ `*d*`": "p[strong[a em[b]] s[c] code[*d*]]",
  "2 * 3 * 4, snake_case_name, **": "p[2 * 3 * 4, snake_case_name, **]",
  "*a\nb*": "p[*a\nb*]",
  "> a\n>> b\nc": "blockquote[p[a]blockquote[p[b]]]p[c]",
  "```c++\n> *a*\n```\nb": "pre[> *a*]p[b]",
  "```do not deploy\nnow": "pre[do not deploy\nnow]",
  "(https://a.example/_b_).": "p[(a[https://a.example/_b_]).]",
  "https://a.example/b_(c)": "p[a[https://a.example/b_(c)]]",
  "javascript:alert(1) data:text/html,x": "p[javascript:alert(1) data:text/html,x]",
})) {
  test(`styles ${JSON.stringify(text)}`, () => assert.equal(parseStyling(text).map(outline).join(""), expected));
}

test("the depth of quotations is bounded", () => {
  assert.equal(
    parseStyling(">".repeat(100_000))
      .map(outline)
      .join("")
      .match(/blockquote/g)?.length,
    5,
  );
});

test("a mention is a whole word in any case, and never a pattern", () => {
  assert.equal(findWord("also @AL!", "Al"), 6);
  assert.equal(findWord("Zoë", "Zo"), -1);
  assert.equal(findWord("a c++ (dev)", "c++ (dev)"), 2);
});

test("actions, paths and indented text are not commands", () => {
  for (const text of ["/me waves", "/etc/hosts", " /kick Al", "// note"]) assert.equal(parseCommand(text), undefined);
  assert.deepEqual(parseCommand("/MSG Al one\ntwo"), { name: "msg", rest: "Al one\ntwo" });
});

test("a command addresses the longest whole name", () => {
  assert.deepEqual(splitName("@al bo hi", ["Al", "Al Bo"]), { name: "Al Bo", rest: "hi" });
  assert.deepEqual(splitName("Alf hi", ["Al"]), { name: "Alf", rest: "hi" });
});

test("only referenced names are styled as mentions, and a malformed reference is ignored", () => {
  const uris = ["xmpp:r@x/Al", "xmpp:r@x/Al%20(ops)", "xmpp:r@x/%", "xmpp:bo@x"];
  assert.deepEqual(splitMentions("@al (ops), @Alf, @bo", uris), ["", "@al (ops)", ", @Alf, @bo"]);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Format, toggleFormat } from "../src/text/markup";

/** Brackets mark the selection. */
function toggle(marked: string, format: Format) {
  const before = marked.replace(/[[\]]/g, "");
  const { start, end, text, margin } = toggleFormat(before, marked.indexOf("["), marked.indexOf("]") - 1, format);
  const inner = text.length - margin;
  const selection = `${text.slice(0, margin)}[${text.slice(margin, inner)}]${text.slice(inner)}`;
  return before.slice(0, start) + selection + before.slice(end);
}

test("a format marks the selection, and a second use removes the markers", () => {
  for (const [format, plain, marked] of [
    ["bold", "a [b c] d", "a *[b c]* d"],
    ["italic", "a []", "a _[]_"],
    ["strike", "[a\n\n  b]", "[~a~\n\n  ~b~]"],
    ["code", "[ls]", "`[ls]`"],
    ["code", "run\n[ls\npwd]\nnow", "run\n[```\nls\npwd\n```]\nnow"],
    ["quote", "a\n[b\nc]", "a\n[> b\n> c]"],
    ["list", "[a]\nb", "[- a]\nb"],
  ] as const) {
    assert.equal(toggle(plain, format), marked);
    assert.equal(toggle(marked, format), plain);
  }
});

test("markers stay inside the white space of a selection, and a line's marker goes to its start", () => {
  assert.equal(toggle("a[ b ]c", "bold"), "a *[b]* c");
  assert.equal(toggle("a\nb[]c\nd", "quote"), "a\n[> bc]\nd");
});

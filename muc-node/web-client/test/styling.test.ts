import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parseStyling, type Styled } from "../src/text/styling";

const shortCodes = new Map([
  ["thumbsup", "👍"],
  ["a", "🅰️"],
]);
const parse = (text: string) => parseStyling(text, { shortCodes });

function outline(node: Styled): string {
  if (typeof node === "string") return node;
  if (node.tag === "a") return `a[${node.text}]`;
  return `${node.tag}${node.dir === "rtl" ? "<" : ""}[${node.children.map(outline).join("")}]`;
}

function copied(node: Styled): string {
  if (typeof node === "string") return node;
  return node.tag === "a" ? node.text : node.children.map(copied).join("");
}

for (const [text, expected] of Object.entries({
  "*a _b_* ~c~ `*d*`": "p[strong[a em[b]] s[c] code[*d*]]",
  "**a**, ~~b~~ (*c!*) ```d``` `e`s/`f`": "p[strong[a], s[b] (strong[c!]) code[d] code[e]s/code[f]]",
  "*Attention !* _C++_ *🎉* *`a()`*": "p[strong[Attention !] em[C++] strong[🎉] strong[code[a()]]]",
  "«*да*», ¿_qué_? 这是**重点**。用`ls`看": "p[«strong[да]», ¿em[qué]? 这是strong[重点]。用code[ls]看]",
  "> a\n>> b\n> 5\nc": "blockquote[p[a]blockquote[p[b]]p[5]]p[c]",
  "```c++\n> *a*\n```\nb": "small[c++]pre[> *a*]p[b]",
  "```do not deploy\nnow```\nb": "pre[do not deploy\nnow]p[b]",
  "- *a*\n  * b\nc": "ul[li[bullet[- ]strong[a]]li[bullet[  * ]b]]p[c]",
  "3. a\n7) b": "ol[li[number[3. ]a]li[number[7) ]b]]",
  "- old\n- older\n+ new": "p[- old\n- older\n+ new]",
  "[the *plan*](https://a.example/b)": "p[label[the strong[plan] ](a[https://a.example/b])]",
  "ok :thumbsup::a: :unknown: `:a:`": "p[ok emoji[👍]emoji[🅰️] :unknown: code[:a:]]",
  "(https://a.example/_b_).": "p[(a[https://a.example/_b_]).]",
  "https://a.example/b_(c)": "p[a[https://a.example/b_(c)]]",
  "(see https://a.example/b_(c))": "p[(see a[https://a.example/b_(c)])]",
  "请看https://a.example/东京。谢谢": "p[请看a[https://a.example/东京]。谢谢]",
  "https://a.exampleを見て": "p[a[https://a.example]を見て]",
  "«https://пример.рф/а.» „http://b.example/c“": "p[«a[https://пример.рф/а].» „a[http://b.example/c]“]",
  "http://my_host:80/a?b[]=1, http://[::1]/ www.a.example: main.rs":
    "p[a[http://my_host:80/a?b[]=1], a[http://[::1]/] a[www.a.example]: main.rs]",
  "xmpp:r@a.example?join mailto:b@a.example.": "p[a[xmpp:r@a.example?join] a[mailto:b@a.example].]",
  "https://a.example/b\u2067c": "p[a[https://a.example/b]\u2067c]",
  "انظر https://a.example/b، شكرا": "p<[انظر a[https://a.example/b]، شكرا]",
  "הרץ ./run --all עכשיו, (C++) או Linux.": "p<[הרץ bdi[./run --all] עכשיו, (bdi[C++]) או Linux.]",
  "חייג +972 3 555 או f(x) ב-Linux": "p<[חייג bdi[+972 3 555] או bdi[f(x)] ב-Linux]",
  "@al שלום לך\n5\nit means שלום in Hebrew": "p<[@al שלום לך\n5]p[it means שלום in Hebrew]",
})) {
  test(`styles ${JSON.stringify(text)}`, () => assert.equal(parse(text).map(outline).join(""), expected));
}

for (const text of [
  "delete *.tmp,*.bak",
  "join on _id = user_id",
  ">= 5",
  "> 5",
  ">out.txt",
  ">>> import os",
  ">_< *_* ~_~ ¯\\_(ツ)_/¯",
  "2 * 3 * 4, 2**3**4, snake_case_name, **",
  "f(*args, **kwargs) in __init__.py or _version_.py",
  "cp ~/a ~/b~ *test_* */src/* /* a */",
  `find -name "*test*" -o -name '_a_'`,
  "~5 to ~10, int *a = b*c",
  "长*宽*高",
  "it`s x=`date`",
  "fe80::a:1 x:a:y",
  "[a](javascript:alert(1)) b[0](http:) data:text/html,x",
  "ls *a/ >*.",
  "- 5 degrees",
  "*a\nb*",
  "```",
  "```stop",
]) {
  test(`leaves ${JSON.stringify(text)} as it is`, () => assert.deepEqual(parse(text).map(outline), [`p[${text}]`]));
}

/** The markers that the manual lists, as patterns for the text before and after a construct's content. */
const MARKERS: Record<string, [string, string]> = {
  strong: ["\\*{1,3}", "\\*{1,3}"],
  em: ["_", "_"],
  s: ["~~?", "~~?"],
  code: ["`{1,3}", "`{1,3}"],
  small: ["```", ""],
  pre: ["(?:```)?", "(?:```)?"],
  label: ["\\[", "\\]"],
};

/** A pattern for every text that may be shown as `node`. White space is not compared. */
function sourcePattern(node: Styled, quoteDepth: number): string {
  if (typeof node === "string" || node.tag === "a") {
    const escaped = copied(node).replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
    return escaped.replace(/[^\S\n]/g, "").replaceAll("\n", `>{${quoteDepth}}`);
  }
  if (node.tag === "emoji") return `:${[...shortCodes].find(([, emoji]) => emoji === copied(node))?.[0]}:`;
  const content = node.children.map((child) => sourcePattern(child, quoteDepth + Number(node.tag === "blockquote")));
  const [before, after] = MARKERS[node.tag] ?? ["", ""];
  const lineStart = /^(p|li|small|pre)$/.test(node.tag) ? `>{${quoteDepth}}` : "";
  // The lines of a fence have quotation markers too.
  const fence = node.tag === "pre" ? `>{0,${quoteDepth}}` : "";
  return lineStart + before + fence + content.join("") + fence + after;
}

test("a reader copies every character that the author typed, except the markers of a listed construct", () => {
  const pieces = fc.constantFrom(
    ...[..."*_~`>[]():-+.,/=\\'\"", "**", "~~", "```", "> ", "- ", "1. ", "](", ":a:", ":thumbsup:", "\n```\n"],
    ...[" ", " ", " ", "\n", "\n", "\r\n", "a", "b", "5", "שלום", "東", "。", "🎉", "https://a.example/", "www.a.b"],
    ...["*a*", "_a b_", "`a`", "~a~", "[a](http://b)"],
  );
  const texts = fc.string({
    unit: fc.oneof({ arbitrary: pieces, weight: 20 }, fc.string({ unit: "binary", maxLength: 1 })),
    maxLength: 30,
    size: "max",
  });
  fc.assert(
    fc.property(texts, (text) => {
      const pattern = parse(text).map((block) => sourcePattern(block, 0));
      assert.match(text.replace(/\s/g, ""), new RegExp(`^${pattern.join("")}$`));
    }),
    { numRuns: 5000 },
  );
});

test("a marker inside a word or a path is never hidden", () => {
  const words = fc.stringMatching(/^[*_~>]{0,2}[a-c./=,]{1,3}([*_~]{1,2}[a-c./=]{0,2}[a-c]){0,2}$/);
  fc.assert(
    fc.property(fc.array(words, { minLength: 1 }), (parts) => {
      assert.equal(parse(parts.join(" ")).map(copied).join(""), parts.join(" "));
    }),
    { numRuns: 2000 },
  );
});

test("an unstyled message keeps all markers, and its links work", () => {
  assert.deepEqual(parseStyling("> *a* :a:\n```\n[b](http://c)", { shortCodes, unstyled: true }).map(outline), [
    "p[> *a* :a:\n```\n[b](a[http://c])]",
  ]);
});

test("the depth of quotations is bounded", () => {
  const blocks = parse(`${"> ".repeat(50_000)}a`);
  assert.equal(
    blocks
      .map(outline)
      .join("")
      .match(/blockquote/g)?.length,
    5,
  );
});

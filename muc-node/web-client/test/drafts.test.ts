import assert from "node:assert/strict";
import { test } from "node:test";
import { Drafts } from "../src/state/drafts";
import { DRAFT_PREFIX, seal, Store } from "../src/state/store";
import { memory, ROOM } from "./support";

test("a reload names the files that it has dropped, and returns their captions to the message box", () => {
  const store = new Store(memory(), "me");
  const caption = { text: "The plan", reply: { id: "1", nick: "Sam" }, urgent: true };
  const drafts = new Drafts(store);
  drafts.update(ROOM, { text: "And", files: [{ name: "a.pdf", caption }, { name: "b.pdf" }] });
  assert.ok(drafts.hasUnsaved);
  for (let reload = 0; reload < 2; reload++) {
    const next = new Drafts(store);
    const targets = [{ kind: "reply", id: "1", nick: "Sam" }];
    assert.deepEqual(next.get(ROOM), { text: "The plan\nAnd", urgent: true, targets, lostFiles: ["a.pdf", "b.pdf"] });
    next.update(ROOM, {});
    assert.ok(!next.hasUnsaved);
  }
});

test("a reply and a changed edit resume after an interruption", () => {
  const drafts = new Drafts(new Store(memory(), "me"));
  const begin = (kind: "reply" | "edit", id: string) => drafts.setTarget(ROOM, { kind, id, nick: "" });
  begin("reply", "replaced");
  begin("reply", "question");
  begin("edit", "changed");
  drafts.update(ROOM, { edits: { changed: "Deck 5" } });
  begin("edit", "unchanged");
  begin("edit", "last");
  assert.equal(drafts.setTarget(ROOM)?.id, "changed");
  assert.deepEqual(drafts.get(ROOM).edits, { changed: "Deck 5" });
  assert.equal(drafts.setTarget(ROOM)?.id, "question");
  assert.ok(!drafts.has(ROOM));
  assert.equal(drafts.setTarget(ROOM), undefined);
});

test("text is unsaved only if the browser has not stored it", () => {
  for (const backend of [memory(), memory(1), undefined]) {
    const drafts = new Drafts(new Store(backend, "me"));
    drafts.update(ROOM, { edits: { 1: "Deck 5" } });
    assert.equal(drafts.hasUnsaved, backend?.length !== 2);
    drafts.update(ROOM, { edits: {} });
    assert.ok(!drafts.hasUnsaved);
  }
});

test("a draft, also one of the last release, outlives its session and reaches no other account", () => {
  const backend = memory();
  new Store(backend, "me").set(DRAFT_PREFIX + ROOM, "Hello");
  seal(backend);
  assert.equal(new Drafts(new Store(backend, "me")).get(ROOM).text, "Hello");
  assert.equal(new Drafts(new Store(backend, "other")).get(ROOM).text, "");
});

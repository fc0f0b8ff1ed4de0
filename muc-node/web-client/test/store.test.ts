import assert from "node:assert/strict";
import { test } from "node:test";
import { CACHE_PREFIX, Store } from "../src/state/store";
import { memory } from "./support";

test("a tab of the previous account can neither read nor write", () => {
  const backend = memory();
  const previous = new Store(backend, "alice");
  previous.set("key", 1);
  const next = new Store(backend, "bob");
  assert.equal(previous.set("key", 2), false);
  assert.equal(next.get("key"), undefined);
  next.set("key", 3);
  assert.equal(previous.get("key"), undefined);
});

test("a full store evicts only cached messages", () => {
  const store = new Store(memory(2), "alice");
  store.set(`${CACHE_PREFIX}room`, 1);
  assert.equal(store.set("unsent", 2), true);
  assert.equal(store.set(`${CACHE_PREFIX}room`, 3), false);
  assert.equal(store.get("unsent"), 2);
});

// The keys of a node, by name and by their slot in the store.

import assert from "node:assert/strict";
import { test } from "node:test";
import { CountedKeys } from "../../../src/stores/gossip/counted-keys.ts";

test("a key is found by its slot in the store, also after it has moved", () => {
  const keys = new CountedKeys();
  const a = keys.findOrAdd("api", "a")!;
  const b = keys.findOrAdd("api", "b")!;
  assert.equal(keys.findBySlot("api", "a", 7), a);
  assert.equal(keys.findBySlot("api", "a", 7), a, "the second time by its slot");
  assert.equal(keys.findBySlot("api", "b", 7), b, "the store gave the slot to another key");
  assert.equal(keys.findBySlot("api", "a", 7), a);
  assert.equal(keys.findBySlot("api", "a", 9), a);
  assert.equal(keys.findBySlot("api", "a", 0), a, "the store does not have the key");
  assert.equal(keys.findBySlot("api", "c", 7), undefined);
  assert.equal(keys.findBySlot("other", "a", 9), undefined, "each policy has its own slots");
});

test("a removed key is not found by any earlier slot", () => {
  const keys = new CountedKeys();
  const before = keys.findOrAdd("api", "a")!;
  keys.findOrAdd("api", "b");
  keys.findBySlot("api", "a", 3);
  keys.findBySlot("api", "a", 4);
  keys.remove(before);
  assert.equal(keys.findBySlot("api", "a", 3), undefined);
  const after = keys.findOrAdd("api", "a")!;
  assert.notEqual(after, before);
  assert.equal(keys.findBySlot("api", "a", 4), after);
  assert.equal(keys.size, 2);
});

// A gossiping node keeps the credit of all keys in one table of a fixed size, which shares `maxBytes` with the counts.

import assert from "node:assert/strict";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { CountingStore } from "../../../../src/coordination/gossip/counts/counting-store.ts";
import { Credit } from "../../../../src/coordination/gossip/counts/credit.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";

const MIB = 1_024 * 1_024;
const limits = [fixedWindow({ limit: 100, window: "1m" })];

/** Creates the credit of one node of five, with only those parts of a node's context that `take()` reads. */
function createCredit(maxBytes: number) {
  const store = new CountingStore({ maxBytes });
  const cluster = { hasJoined: true, nodes: 5 };
  const context = { store, cluster, keys: new CountedKeys(), steady: () => 0 };
  return { store, credit: new Credit(context as never, maxBytes) };
}

for (const { size, maxBytes, tableBytes } of [
  { size: "4 MiB of a large maxBytes", maxBytes: 128 * MIB, tableBytes: 4 * MIB },
  { size: "a sixteenth of a small maxBytes", maxBytes: MIB, tableBytes: MIB / 16 },
]) {
  test(`from its first use, the table of credits takes ${size}`, () => {
    const { store, credit } = createCredit(maxBytes);
    assert.equal(store.keys.freeBytes, maxBytes);

    assert.ok(credit.take(createPolicy("api", { limits, maxOvershoot: 0.25 }), "k", 1));

    assert.equal(store.keys.freeBytes, maxBytes - tableBytes);
  });
}

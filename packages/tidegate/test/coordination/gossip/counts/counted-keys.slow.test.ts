// The bytes that are counted for a key are those that it takes.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { test } from "vitest";
import { startWindows } from "../../../../src/coordination/gossip/replication/own-windows.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { heapUsed } from "../../../support/heap-used.ts";
import { nodeStateOf } from "../messages.ts";
import { createRig } from "../rig.ts";

test("an active key takes about the bytes that are counted for it", () => {
  const { context, policy } = createRig([fixedWindow({ limit: 10, window: "1m" })]);
  const { keys } = context;
  const names = Array.from(
    { length: 20_000 },
    (_, index) => keys.findOrAdd("api", `${index}`).name,
  );
  const before = { real: heapUsed(), counted: keys.budget.bytes };

  for (const name of names) {
    const key = keys.activate("api", name);
    startWindows(context, key, policy);
    // Fractions take more memory than small integers.
    key.markOverLimit(0.5);
    key.thinning = { fraction: 1, turn: 0.5, retryAt: 0.5 };
    Object.assign(key.demand, { unitsPerSecond: 0.5, requestedAt: 0.5 });
  }

  const ratio = (heapUsed() - before.real) / (keys.budget.bytes - before.counted);
  assert.ok(
    ratio > 0.9 && ratio < 1.1,
    `${names.length} keys take ${ratio} times the counted bytes`,
  );
});

test("the bytes of resets are counted until their registers are compacted", () => {
  const { keys } = createRig([fixedWindow({ limit: 10, window: "1m" })]).context;
  const empty = keys.budget.bytes;
  const node = nodeStateOf("1".repeat(16));
  const register = keys.addOwn(node, keys.findOrAdd("api", "reset"), 1);
  node.recordWrite(register, register.id);

  for (const instance of ["a", "b"]) {
    const before = keys.budget.bytes;
    keys.setReset(register, { version: 2, cut: new Map([[instance, { version: 1, totals: [] }]]) });
    assert.ok(keys.budget.bytes > before);
  }

  keys.compact(node, node.version);
  assert.equal(keys.budget.bytes, empty);
});

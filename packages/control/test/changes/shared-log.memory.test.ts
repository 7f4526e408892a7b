// A node follows a primary that has more changes than fit into its heap.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import type { ChangeLog } from "../../src/changes/change-log.ts";
import { HeapBudget } from "../../src/changes/heap-budget.ts";
import { singleNode } from "../../src/cluster/cluster.ts";
import { block, catchUpAll, createReplica, unblock } from "./replicas.ts";

const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);

const assign = (names: string[]) =>
  function* (log: ChangeLog) {
    const changes = yield* block(names)(log);
    return changes.map((change) => ({ ...change, after: { plan: "pro" } }));
  };

/** The small node has room for about 25 of the 100 plans. */
async function createFullNode() {
  const primary = createReplica();
  const small = createReplica(undefined, undefined, new HeapBudget(32 * 2 ** 20 + 20_000));
  primary.log.secret = "0 the oldest";
  const cluster = singleNode({ name: "", replica: primary, report: async () => "" });
  primary.follow(cluster);
  small.follow(cluster);
  await primary.update(assign(keys));
  await small.catchUp();
  assert.match(small.failure!, /no memory for more changes/);
  return { primary, small };
}

test("a full node gets the secret, blocks and removals, and reads only new changes", async () => {
  const { primary, small } = await createFullNode();
  assert.equal(small.log.secret, primary.log.secret);
  const read = vi.spyOn(primary, "read");

  await primary.update(block(["eve", "mallory"]));
  await primary.update(unblock(["k0", "mallory"]));
  await catchUpAll([small], { rounds: 3 });

  const isSet = ["eve", "mallory", "k0", "k1", "k99"].map((key) => small.blocked.has(key));
  assert.deepEqual(isSet, [true, false, false, true, false]);
  assert.equal(read.mock.calls.length, 3);
  assert.equal(small.hasSynced, false);
});

test("a full node recovers when the log has shrunk, and deletes no change that it has skipped", async () => {
  const { primary, small } = await createFullNode();
  const removeAndCompact = async (removed: string[]) => {
    const { compactedAt } = primary.log;
    for (const key of removed) await primary.update(unblock([key]));
    await catchUpAll([small, primary], { rounds: 5 });
    assert.ok(primary.log.compactedAt > compactedAt);
  };

  await removeAndCompact(keys.slice(0, 40));
  assert.ok(small.memoryError);
  assert.deepEqual([...primary.blocked], keys.slice(40));

  await removeAndCompact(keys.slice(40, 95));
  assert.equal(small.failure, undefined);
  assert.equal(small.log.digest, primary.log.digest);
  for (const node of [primary, small]) assert.deepEqual([...node.blocked].sort(), keys.slice(95));
});

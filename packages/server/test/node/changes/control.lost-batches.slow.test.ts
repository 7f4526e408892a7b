// Trap 47. A batch of overrides records no change for a key that already has the requested value. But Redis may have
// lost an earlier change of that key, which only another node still has. When that node restores it, the later batch
// must still win. The nodes share a real Redis, and send() takes the index of the node that gets the batch.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { createConfiguration } from "../../../src/configuration.ts";
import { api, keysOf, onPlan } from "../../frontends/admin/many-support.ts";
import { bucket, startNode } from "../../frontends/admin/support.ts";

extendTimeouts();

const LOG_KEYS = ["tidegate:{admin}:head", "tidegate:{admin}:log"];

/** Starts nodes that poll Redis only in settle(). Each entry of `aheadMs` is the error of one node's clock. */
async function start(context: TestContext, aheadMs = [0, 0]) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const { policies } = await createConfiguration({ policies: { api } });

  let isPolling = false;
  let addedMs = 0;
  const timersOf = (skewMs: number): Timers => ({
    ...systemTimers,
    timestamp: (agoMs = 0) => systemTimers.timestamp(agoMs - skewMs - addedMs),
    every: (ms, work) => systemTimers.every(ms, () => isPolling && work()),
  });
  const settings = { policies, store: redis.url };
  const nodes = await Promise.all(
    aheadMs.map((ms) => startNode(context, settings, { timers: timersOf(ms) })),
  );

  return {
    nodes,
    /** Sends a batch, and returns the number of its changes. No two get the same millisecond. */
    async send(node: number, batch: object) {
      addedMs += 5;
      return (await eventually(() => nodes[node]!.batch(batch))).changed;
    },
    /** Returns a function that puts the log in Redis back to its present state. */
    async snapshot() {
      const dumps = await Promise.all(LOG_KEYS.map((key) => redis.client.dumpBuffer(key)));
      return async () => {
        const transaction = redis.client.multi().del(...LOG_KEYS);
        for (const [index, dump] of dumps.entries()) {
          if (dump) transaction.restore(LOG_KEYS[index]!, 0, dump);
        }
        await transaction.exec();
      };
    },
    flush: () => redis.client.flushall(),
    /** Waits until all nodes have at least these changes, and these overrides: by key, a plan or "limits". */
    async settle(expected: Record<string, string>, changes = 0) {
      isPolling = true;
      await eventually(async () => {
        for (const node of nodes) {
          assert.ok((await node.call<{ total: number }>("GET", "/changes")).total >= changes);
          const { overrides } = await node.overrides();
          const found = overrides.map(({ key, plan }) => [key, plan ?? "limits"]);
          assert.deepEqual(Object.fromEntries(found), expected);
        }
      });
      isPolling = false;
    },
  };
}

const plansByKey = (plan: string, keys: string[]) =>
  Object.fromEntries(keys.map((key) => [key, plan]));

describe("trap 47: the later batch wins", { skip: withoutRedis, concurrent: true }, () => {
  for (const loss of ["all its data", "only the last write"]) {
    test(`if Redis loses ${loss}`, async (context) => {
      const { send, snapshot, flush, settle } = await start(context);
      const keys = keysOf(30);
      await send(1, { set: onPlan("team", keys) });
      const rollBack = await snapshot();
      await send(0, { set: onPlan("pro", [...keys, "left", "other"]) });
      await send(0, { set: [{ key: "c0", limits: bucket(3) }] });

      await (loss === "all its data" ? flush() : rollBack());
      // Node 1 has not heard of the two batches of node 0, so it finds nothing to change.
      assert.equal(await send(1, { set: onPlan("team", keys), remove: ["left"] }), 0);

      // 30 changes of the first batch, 33 of node 0, and 32 when node 1 repeats its batch: the 30 keys, the limits of
      // c0, and "left".
      await settle({ ...plansByKey("team", keys), other: "pro" }, 30 + 33 + 32);
    });
  }

  test("and so does a removal that finds nothing", async (context) => {
    const { nodes, send, flush, settle } = await start(context);
    await send(0, { set: [...onPlan("pro", ["a"]), { key: "b", limits: bucket(3) }] });

    await flush();
    await send(1, { set: onPlan("team", ["c"]) });
    await eventually(() =>
      assert.rejects(nodes[1]!.call("DELETE", "/policies/api/overrides", { key: "b" }), /404/),
    );

    // Three overrides were set, and the removal of "b" is the fourth change.
    await settle({ a: "pro", c: "team" }, 4);
  });

  test("also if it follows one from a node whose clock is ahead", async (context) => {
    const { send, settle } = await start(context, [0, 3_000]);

    await send(0, { set: onPlan("team", ["a"]) });
    assert.equal(await send(1, { set: onPlan("team", ["a"]) }), 0);
    await send(0, { set: onPlan("pro", ["a"]) });
    await settle({ a: "pro" });
    // Node 1 would have repeated its batch by the time that it has this change.
    await send(0, { set: onPlan("pro", ["b"]) });
    await settle({ a: "pro", b: "pro" });
  });

  test("after random batches and losses on three nodes", async (context) => {
    const { send, flush, settle } = await start(context, [0, 0, 0]);
    // A step puts keys on a plan, or removes their overrides if the plan is "". Then Redis may lose all its data.
    const step = fc.record({
      node: fc.nat(2),
      plan: fc.constantFrom("pro", "team", ""),
      keys: fc.subarray(keysOf(40), { minLength: 1 }),
      isLost: fc.boolean(),
    });
    const steps = await fc.sample(step, { numRuns: 40 });

    const expected: Record<string, string> = {};
    for (const [index, { node, plan, keys, isLost }] of steps.entries()) {
      if (plan === "") {
        await send(node, { remove: keys });
        for (const key of keys) delete expected[key];
      } else {
        await send(node, { set: onPlan(plan, keys) });
        Object.assign(expected, plansByKey(plan, keys));
      }
      if (isLost) await flush();
      if (index % 10 === 9) await settle(expected);
    }
  });
});

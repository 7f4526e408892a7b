// A batch of overrides records no change for a key that already has the requested value. But Redis may have lost an
// earlier change of that key, which only another node still has. When that node restores it, the later batch must still
// win, so its node repeats it. The nodes share a real Redis. This is trap 47 of test/README.md.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { createConfiguration } from "../../../src/configuration.ts";
import { api, keysOf, onPlan } from "../../frontends/admin/many-support.ts";
import { bucket, startNode } from "../../frontends/admin/support.ts";

beforeAll(extendTimeouts);

const LOG_KEYS = ["tidegate:{admin}:head", "tidegate:{admin}:log"];

const MS_BETWEEN_BATCHES = 5;

interface ExpectedState {
  /** For each key with an override, its plan or "limits". */
  readonly overrides: Record<string, string>;
  readonly minChanges?: number;
}

/** Starts a node for each clock. They poll Redis only during syncUntil(), and so have stale copies until then. */
async function start(context: TestContext, { clocksAheadMs = [0, 0] } = {}) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const { policies } = await createConfiguration({ policies: { api } });

  let isPolling = false;
  let skippedMs = 0;
  const timersOf = (aheadMs: number): Timers => ({
    ...systemTimers,
    timestamp: (agoMs = 0) => systemTimers.timestamp(agoMs - (aheadMs + skippedMs)),
    every: (ms, work) => systemTimers.every(ms, () => isPolling && work()),
  });
  const settings = { policies, store: redis.url };
  const nodes = await Promise.all(
    clocksAheadMs.map((ms) => startNode(context, settings, { timers: timersOf(ms) })),
  );

  return {
    nodes,
    /** Sends a batch to the node with this index, and returns the number of its changes. */
    async send({ node, ...batch }: { node: number; set?: object[]; remove?: string[] }) {
      skippedMs += MS_BETWEEN_BATCHES;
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
    /** Lets the nodes poll until all have this state. */
    async syncUntil({ overrides: expected, minChanges = 0 }: ExpectedState) {
      isPolling = true;
      await eventually(async () => {
        for (const node of nodes) {
          const { total } = await node.call<{ total: number }>("GET", "/changes");
          assert.ok(total >= minChanges);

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
  for (const { loss, losesAll } of [
    { loss: "all its data", losesAll: true },
    { loss: "only the last write", losesAll: false },
  ]) {
    test(`if Redis loses ${loss}`, async (context) => {
      const { send, snapshot, flush, syncUntil } = await start(context);
      const keys = keysOf(30);
      await send({ node: 1, set: onPlan("team", keys) });
      const rollBack = await snapshot();

      const toPro = onPlan("pro", [...keys, "removed", "kept"]);
      const toLimits = [{ key: keys[0]!, limits: bucket(3) }];
      await send({ node: 0, set: toPro });
      await send({ node: 0, set: toLimits });
      await (losesAll ? flush() : rollBack());

      // Node 1 has not heard of the two lost batches, so it finds nothing to change.
      assert.equal(await send({ node: 1, set: onPlan("team", keys), remove: ["removed"] }), 0);

      // Node 0 restores its batches. Node 1 then repeats its own, which undoes them for all keys but "kept".
      const restoredChanges = toPro.length + toLimits.length;
      // It makes one change for each key.
      const repeatedChanges = toPro.length - 1;
      await syncUntil({
        overrides: { ...plansByKey("team", keys), kept: "pro" },
        minChanges: keys.length + restoredChanges + repeatedChanges,
      });
    });
  }

  test("and so does a removal that finds nothing", async (context) => {
    const { nodes, send, flush, syncUntil } = await start(context);
    await send({ node: 0, set: [...onPlan("pro", ["a"]), { key: "b", limits: bucket(3) }] });

    await flush();
    await send({ node: 1, set: onPlan("team", ["c"]) });
    await eventually(() =>
      assert.rejects(nodes[1]!.call("DELETE", "/policies/api/overrides", { key: "b" }), /404/),
    );

    // Three overrides were set, and the removal of "b" is the fourth change.
    await syncUntil({ overrides: { a: "pro", c: "team" }, minChanges: 4 });
  });

  test("also if it follows one from a node whose clock is ahead", async (context) => {
    const { send, syncUntil } = await start(context, { clocksAheadMs: [0, 3_000] });

    await send({ node: 0, set: onPlan("team", ["a"]) });
    assert.equal(await send({ node: 1, set: onPlan("team", ["a"]) }), 0);
    await send({ node: 0, set: onPlan("pro", ["a"]) });
    await syncUntil({ overrides: { a: "pro" } });

    // Node 1 would have repeated its batch by the time that it has this change.
    await send({ node: 0, set: onPlan("pro", ["b"]) });
    await syncUntil({ overrides: { a: "pro", b: "pro" } });
  });

  test("after random batches and losses on three nodes", async (context) => {
    const { send, flush, syncUntil } = await start(context, { clocksAheadMs: [0, 0, 0] });
    const stepsPerSync = 10;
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
        await send({ node, remove: keys });
        for (const key of keys) delete expected[key];
      } else {
        await send({ node, set: onPlan(plan, keys) });
        Object.assign(expected, plansByKey(plan, keys));
      }
      if (isLost) await flush();
      if ((index + 1) % stepsPerSync === 0) await syncUntil({ overrides: expected });
    }
  });
});

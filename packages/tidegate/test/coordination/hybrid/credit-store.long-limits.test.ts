// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. A *long* limit, such as 1,000 a day, needs over a minute to
// refill, so time forgives little. A key must earn its credit there: each paid unit earns `maxOvershoot` of a unit, for
// ten seconds after an answer of the store. docs/design/credit.md has the reasons.
//
// By default there are two nodes with a `maxOvershoot` of 0.25. `nodes.check(key, cost, node)` sends one check,
// `nodes.allowed(times)` counts the allowed ones of several, and `nodes.left()` reads the store.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualTimer } from "../../support/manual-timer.ts";
import {
  COUNT_NODES_MS,
  createHybridNodes,
  type HybridNodes,
  type HybridNodesOptions,
} from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const LIMIT = 1_000;
const DAY = fixedWindow({ limit: LIMIT, window: "1d" });

async function createNodes(limits: Limit[], options: HybridNodesOptions = {}) {
  const nodes = createHybridNodes(limits, { maxOvershoot: 0.25 }, { count: 2, ...options });
  await nodes.timer.advanceMs(COUNT_NODES_MS);
  return nodes;
}

/**
 * Runs a process that sends 140 requests and is killed: its limiter is never closed, and its timer stops, so its last
 * debt is lost. Returns the number of allowed requests.
 */
async function runKilledJob(
  { store, clock }: HybridNodes,
  limits: Limit[],
  minCredit = 0,
): Promise<number> {
  const timer = createManualTimer(clock);
  const job = createLimiter({
    store: wrapStore(store),
    clock,
    internal: { timer },
    policies: { api: { limits, coordination: "hybrid", maxOvershoot: 0.25, minCredit } },
  });
  await timer.advanceMs(COUNT_NODES_MS);

  let allowed = 0;
  for (let sent = 0; sent < 140; sent += 1) {
    const decision = await job.check(KEY);
    if (decision.allowed) allowed += 1;
  }
  return allowed;
}

for (const limits of [
  [DAY],
  [slidingWindow({ limit: LIMIT, window: "1h" })],
  [tokenBucket({ capacity: LIMIT, refill: "1000/d" })],
  [tokenBucket({ capacity: LIMIT, refill: "1000/s" }), DAY],
]) {
  const name = limits.map(({ algorithm }) => algorithm).join(" and ");

  for (const minCredit of [0, 200])
    test(`killed jobs in a row stay within the overshoot: ${name}, minCredit ${minCredit}`, async () => {
      const nodes = await createNodes(limits, { count: 1 });

      let allowed = 0;
      for (let job = 0; job < 10; job += 1) allowed += await runKilledJob(nodes, limits, minCredit);

      assert.ok(allowed > LIMIT && allowed <= 1.25 * LIMIT, `${allowed}`);
      assert.equal(await runKilledJob(nodes, limits, minCredit), 0);
      await nodes.close();
    });

  for (const asList of [false, true])
    test(`the store and all nodes agree that a key is exhausted: ${name}${asList ? ", a list" : ""}`, async () => {
      const nodes = await createNodes(limits, { count: 3, asList });

      // The store counts 900 units, and two nodes then allow 70 each on the credit that this has earned.
      for (const node of [0, 1]) await nodes.check("k", 450, node);
      for (const node of [0, 1]) assert.equal((await nodes.check("k", 70, node)).source, "credit");
      await nodes.timer.advanceMs(1_000);
      assert.equal(await nodes.left(), 0, "the second debt exceeds the 30 units that were left");

      for (const node of [1, 2]) {
        const decision = await nodes.check("k", 1, node);
        const { retryAfterMs } = await nodes.limiters[2]!.peek(KEY);
        assert.partialDeepStrictEqual(decision, { allowed: false, remaining: 0, retryAfterMs });
      }

      await nodes.timer.advanceMs(10_000);
      assert.equal(await nodes.allowed(5), 0, "the first node's answer is too old");
      await nodes.close();
    });
}

test("under a short limit, a new process has only the credit that its time has earned", async () => {
  const limits = [fixedWindow({ limit: LIMIT, window: "1m" })];
  const nodes = await createNodes(limits, { count: 1 });
  await nodes.check("k", LIMIT);

  // The job has run for 3.5 of the 60 seconds in which it would earn a quarter of the limit.
  assert.equal(await runKilledJob(nodes, limits), Math.floor((250 * 3.5) / 60));
  await nodes.close();
});

test("a busy key on one node gets exactly its limit, mostly from memory", async () => {
  const nodes = await createNodes([DAY]);
  nodes.store.calls.length = 0;

  assert.equal(await nodes.allowed(1_200), LIMIT);
  assert.ok(nodes.store.calls.length < 60, `${nodes.store.calls.length} calls`);
  await nodes.close();
});

test("the smallest debt is paid within a second, or after an outage", async () => {
  const nodes = await createNodes([DAY]);

  // The 100 units earn the credit on which checkNow() allows one more from memory.
  await nodes.check("k", 100);
  nodes.limiter.checkNow(KEY);
  await nodes.timer.advanceMs(1_000);
  assert.equal(await nodes.left(), LIMIT - 100 - 1);

  nodes.limiter.checkNow(KEY);
  nodes.store.set("down");
  await nodes.allowed(6, "other");
  await nodes.timer.advanceMs(3_000);
  nodes.store.set("up");
  await nodes.timer.advanceMs(10_000);
  assert.equal(await nodes.left(), LIMIT - 100 - 2);
  await nodes.close();
});

test("units beyond the limit free no credit, so minCredit does not raise each window", async () => {
  const limits = [fixedWindow({ limit: 100, window: "2m" })];
  const nodes = createHybridNodes(limits, { maxOvershoot: 0.1, minCredit: 50 }, { count: 2 });
  // Time forgives nothing during a node's warm-up, which takes one window here.
  await nodes.timer.advanceMs(123_500);

  const onCredit: number[] = [];
  for (let window = 0; window < 4; window += 1) {
    await nodes.check("k", 90);
    await nodes.check("k", 10, 1);
    onCredit.push(await nodes.allowed(60));
    await nodes.timer.advanceMs(121_000);
  }

  // The first window earns nine of the ten units that seem left. Then each window forgives five.
  assert.deepEqual(onCredit, [9, 6, 5, 5]);
  await nodes.close();
});

test("a key that has exceeded its limit gets credit again after an upgrade", async () => {
  const daily = (limit: number) => [fixedWindow({ limit, window: "1d" })];
  const nodes = createHybridNodes(daily(100), {}, { count: 2 });
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  // Together, the nodes use up the limit. The first one does not know that, and allows five more units.
  await nodes.check("k", 40);
  await nodes.check("k", 60, 1);
  assert.equal((await nodes.check("k", 5)).source, "credit");
  await nodes.timer.advanceMs(1_000);

  nodes.limiter.setOverride("api", "k", { limits: daily(10_000) });
  await nodes.check("k", 100);
  assert.equal((await nodes.check("k")).source, "credit");
  await nodes.close();
});

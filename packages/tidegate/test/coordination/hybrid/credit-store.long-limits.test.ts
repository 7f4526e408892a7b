// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. A *long* limit, such as 1,000 a day, needs over a minute to
// refill, so time forgives little. A key must earn its credit there: each paid unit earns `maxOvershoot` of a unit, for
// ten seconds after an answer of the store. docs/design/credit.md has the reasons.
//
// By default there are two nodes with a `maxOvershoot` of 0.25. `nodes.left()` reads the store.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { OVERLOADED, wrapStore } from "tidegate/internal";
import { test, vi } from "vitest";
import { createManualTimer } from "../../support/manual-timer.ts";
import { openCircuit, sendCheck, sendChecks } from "./credit-nodes.ts";
import {
  COUNT_NODES_MS,
  createHybridNodes,
  type HybridNodes,
  type HybridNodesOptions,
} from "./hybrid-nodes.ts";

const REQUEST = { policy: "api", key: "k" };
const MAX_OVERSHOOT = 0.25;
/** Ten jobs ask for more than the limit and its overshoot. */
const REQUESTS_PER_JOB = 140;
const LIMIT = 1_000;
const DAY = fixedWindow({ limit: LIMIT, window: "1d" });

async function createNodes(limits: Limit[], options: HybridNodesOptions = {}) {
  const nodes = createHybridNodes(
    limits,
    { maxOvershoot: MAX_OVERSHOOT },
    { count: 2, ...options },
  );
  await nodes.timer.advanceMs(COUNT_NODES_MS);
  return nodes;
}

/**
 * Runs a process that is killed after its requests: its limiter is never closed, and its timer stops, so its last debt
 * is lost. Returns the number of allowed requests.
 */
async function runKilledJob(
  { store, clock }: HybridNodes,
  { limits, minCredit = 0 }: { limits: Limit[]; minCredit?: number },
): Promise<number> {
  const timer = createManualTimer(clock);
  const job = createLimiter({
    store: wrapStore(store),
    clock,
    internal: { timer },
    policies: { api: { limits, coordination: "hybrid", maxOvershoot: MAX_OVERSHOOT, minCredit } },
  });
  await timer.advanceMs(COUNT_NODES_MS);

  let allowed = 0;
  for (let sent = 0; sent < REQUESTS_PER_JOB; sent += 1) {
    const decision = await job.check(REQUEST);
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
      for (let job = 0; job < 10; job += 1)
        allowed += await runKilledJob(nodes, { limits, minCredit });

      assert.ok(allowed > LIMIT && allowed <= (1 + MAX_OVERSHOOT) * LIMIT, `${allowed}`);
      assert.equal(await runKilledJob(nodes, { limits, minCredit }), 0);
      await nodes.close();
    });

  for (const asList of [false, true])
    test(`the store and all nodes agree that a key is exhausted: ${name}${asList ? ", a list" : ""}`, async () => {
      const nodes = await createNodes(limits, { count: 3, asList });

      // The store counts 900 units, and two nodes then allow 70 each on the credit that this has earned.
      for (const node of [0, 1]) await sendCheck(nodes, { node, cost: 450 });
      for (const node of [0, 1])
        assert.equal((await sendCheck(nodes, { node, cost: 70 })).source, "credit");
      await nodes.timer.advanceMs(1_000);
      assert.equal(await nodes.left(), 0, "the second debt exceeds the 30 units that were left");

      for (const node of [1, 2]) {
        const decision = await sendCheck(nodes, { node });
        const { retryAfterMs } = await nodes.limiters[2]!.peek(REQUEST);
        assert.partialDeepStrictEqual(decision, { allowed: false, remaining: 0, retryAfterMs });
      }

      await nodes.timer.advanceMs(10_000);
      assert.equal(
        await sendChecks(nodes, { times: 5, node: 0 }),
        0,
        "its earned credit has expired",
      );
      await nodes.close();
    });
}

test("under a short limit, a new process has only the credit that its time has earned", async () => {
  const limits = [fixedWindow({ limit: LIMIT, window: "1m" })];
  const nodes = await createNodes(limits, { count: 1 });
  await sendCheck(nodes, { cost: LIMIT });

  const earnedCredit = Math.floor((MAX_OVERSHOOT * LIMIT * COUNT_NODES_MS) / 60_000);
  assert.equal(await runKilledJob(nodes, { limits }), earnedCredit);
  await nodes.close();
});

test("a busy key on one node gets exactly its limit, mostly from memory", async () => {
  const nodes = await createNodes([DAY]);
  nodes.store.calls.length = 0;

  assert.equal(await sendChecks(nodes, { times: LIMIT + 200 }), LIMIT);
  assert.ok(nodes.store.calls.length < 60, `${nodes.store.calls.length} calls`);
  await nodes.close();
});

test("the smallest debt is paid within a second, or after an outage", async () => {
  const nodes = await createNodes([DAY]);

  // The 100 units earn the credit on which checkNow() allows one more from memory.
  await sendCheck(nodes, { cost: 100 });
  nodes.limiter.checkNow(REQUEST);
  await nodes.timer.advanceMs(1_000);
  assert.equal(await nodes.left(), LIMIT - 100 - 1);

  nodes.limiter.checkNow(REQUEST);
  nodes.store.set("down");
  await openCircuit(nodes);
  await nodes.timer.advanceMs(3_000);
  nodes.store.set("up");
  await nodes.timer.advanceMs(10_000);
  assert.equal(await nodes.left(), LIMIT - 100 - 2);
  await nodes.close();
});

test("a payment that is shed in overload is sent again", async () => {
  const nodes = await createNodes([DAY]);
  await sendCheck(nodes, { cost: 100 });
  const run = vi.spyOn(nodes.store, "run").mockRejectedValueOnce(OVERLOADED);

  nodes.limiter.checkNow(REQUEST);
  await nodes.timer.advanceMs(10_000);

  assert.equal(run.mock.calls.length, 2);
  assert.equal(await nodes.left(), LIMIT - 100 - 1);
  await nodes.close();
});

test("a key that exceeds its limit in each window gets only the forgiven units on top, not minCredit", async () => {
  const windowMs = 120_000;
  const limits = [fixedWindow({ limit: 100, window: "2m" })];
  const nodes = createHybridNodes(limits, { maxOvershoot: 0.1, minCredit: 50 }, { count: 2 });
  // Time forgives nothing during a node's warm-up, which takes one window here.
  await nodes.timer.advanceMs(COUNT_NODES_MS + windowMs);

  const beyondLimit: number[] = [];
  for (let window = 0; window < 4; window += 1) {
    await sendCheck(nodes, { cost: 90, node: 0 });
    await sendCheck(nodes, { cost: 10, node: 1 });
    beyondLimit.push(await sendChecks(nodes, { times: 60, node: 0 }));
    await nodes.timer.advanceMs(windowMs + 1_000);
  }

  // The first 90 units earn a credit of 9. From there, the excess falls to what time forgives a node in a window.
  const forgivenPerWindow = (0.1 * 100) / 2;
  assert.deepEqual(beyondLimit, [9, 6, forgivenPerWindow, forgivenPerWindow]);
  await nodes.close();
});

test("a key that has exceeded its limit gets credit again after an upgrade", async () => {
  const daily = (limit: number) => [fixedWindow({ limit, window: "1d" })];
  const nodes = createHybridNodes(daily(100), {}, { count: 2 });
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  // Together, the nodes use up the limit. The first one does not know that, and allows five more units.
  await sendCheck(nodes, { cost: 40, node: 0 });
  await sendCheck(nodes, { cost: 60, node: 1 });
  assert.equal((await sendCheck(nodes, { cost: 5, node: 0 })).source, "credit");
  await nodes.timer.advanceMs(1_000);

  nodes.limiter.setOverride("api", "k", { limits: daily(10_000) });
  await sendCheck(nodes, { cost: 100 });
  assert.equal((await sendCheck(nodes)).source, "credit");
  await nodes.close();
});

// Credit under limits such as 1,000 a day: docs/design/credit.md.

import assert from "node:assert/strict";
import {
  calendarWindow,
  createLimiter,
  fixedWindow,
  type Limit,
  slidingWindow,
  tokenBucket,
} from "tidegate";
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
const DAY = fixedWindow({ limit: 1_000, window: "1d" });

async function createNodes(limits: Limit[], options: HybridNodesOptions = {}) {
  const nodes = createHybridNodes(limits, { maxOvershoot: 0.25 }, { count: 2, ...options });
  await nodes.timer.advanceMs(COUNT_NODES_MS);
  return nodes;
}

/** Runs a process that sends 140 requests and is killed. Returns the number of allowed ones. */
async function runJob(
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
    const decision = await job.check({ ...KEY, policy: "api" });
    if (decision.allowed) allowed += 1;
  }
  return allowed;
}

for (const limits of [
  [DAY],
  [slidingWindow({ limit: 1_000, window: "1h" })],
  [tokenBucket({ capacity: 1_000, refill: "1000/d" })],
  [tokenBucket({ capacity: 1_000, refill: "1000/s" }), DAY],
]) {
  const name = limits.map(({ algorithm }) => algorithm).join(" and ");

  for (const minCredit of [0, 200])
    test(`killed jobs in a row stay within the overshoot: ${name}, minCredit ${minCredit}`, async () => {
      const nodes = await createNodes(limits, { count: 1 });

      let allowed = 0;
      for (let job = 0; job < 10; job += 1) allowed += await runJob(nodes, limits, minCredit);

      assert.ok(allowed > 1_000 && allowed <= 1_250, `${allowed}`);
      assert.equal(await runJob(nodes, limits, minCredit), 0);
      await nodes.close();
    });

  for (const asList of [false, true])
    test(`the store and all nodes agree that a key is exhausted: ${name}${asList ? ", a list" : ""}`, async () => {
      const nodes = await createNodes(limits, { count: 3, asList });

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
  const limits = [fixedWindow({ limit: 1_000, window: "1m" })];
  const nodes = await createNodes(limits, { count: 1 });
  await nodes.check("k", 1_000);

  // The job has run for 3.5 of the 60 seconds in which it would earn a quarter of the limit.
  assert.equal(await runJob(nodes, limits), Math.floor((250 * 3.5) / 60));
  await nodes.close();
});

test("a busy key on one node gets exactly its limit, mostly from memory", async () => {
  const nodes = await createNodes([DAY]);
  nodes.store.calls.length = 0;

  assert.equal(await nodes.allowed(1_200), 1_000);
  assert.ok(nodes.store.calls.length < 60, `${nodes.store.calls.length} calls`);
  await nodes.close();
});

test("the smallest debt is paid within a second, or after an outage", async () => {
  const nodes = await createNodes([DAY]);

  await nodes.check("k", 100);
  nodes.limiter.checkNow(KEY);
  await nodes.timer.advanceMs(1_000);
  assert.equal(await nodes.left(), 899);

  nodes.limiter.checkNow(KEY);
  nodes.store.set("down");
  await nodes.allowed(6, "other");
  await nodes.timer.advanceMs(3_000);
  nodes.store.set("up");
  await nodes.timer.advanceMs(10_000);
  assert.equal(await nodes.left(), 898);
  await nodes.close();
});

test("units beyond the limit free no credit, so minCredit does not raise each window", async () => {
  const limits = [fixedWindow({ limit: 100, window: "2m" })];
  const nodes = createHybridNodes(limits, { maxOvershoot: 0.1, minCredit: 50 }, { count: 2 });
  // Time forgives nothing during a node's warm-up, which takes one window here.
  await nodes.timer.advanceMs(123_500);

  const onCredit = [];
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

  await nodes.check("k", 40);
  await nodes.check("k", 60, 1);
  assert.equal((await nodes.check("k", 5)).source, "credit");
  await nodes.timer.advanceMs(1_000);

  nodes.limiter.setOverride("api", "k", { limits: daily(10_000) });
  await nodes.check("k", 100);
  assert.equal((await nodes.check("k")).source, "credit");
  await nodes.close();
});

// The base credit. Under this limit, each of two nodes earns or forgives a unit in 4.8 s, so its warm-up takes 24 s.
const TEN_MINUTES = fixedWindow({ limit: 1_000, window: "10m" });

async function createWarmNodes(options: HybridNodesOptions = {}, limits: Limit[] = [TEN_MINUTES]) {
  const nodes = await createNodes(limits, options);
  await nodes.timer.advanceMs(21_000);
  return nodes;
}

test("a node earns five units with its uptime, and no more", async () => {
  const nodes = await createNodes([TEN_MINUTES]);
  const baseCredits = [];

  for (let step = 0; step < 8; step += 1) {
    let units = 0;
    while (nodes.limiter.checkNow({ ...KEY, key: `new-${step}` })?.allowed) units += 1;
    baseCredits.push(units);
    await nodes.timer.advanceMs(4_800);
  }

  assert.deepEqual(baseCredits, [0, 1, 2, 3, 4, 5, 5, 5]);
  await nodes.close();
});

test("a job leaves no more units unpaid than its uptime has earned", async () => {
  const nodes = await createNodes([TEN_MINUTES]);

  // It takes each unit as soon as it can, which never makes a payment due, and all the rest at its end.
  let allowed = 0;
  for (let step = 0; step < 5; step += 1) {
    await nodes.timer.advanceMs(4_800);
    if (nodes.limiter.checkNow(KEY)?.allowed) allowed += 1;
  }
  while (nodes.limiter.checkNow(KEY)?.allowed) allowed += 1;

  const paid = 1_000 - (await nodes.left());
  assert.equal(allowed - paid, 5);
  await nodes.close();
});

for (const asList of [false, true]) {
  const suffix = asList ? ": a list" : "";

  test(`a quiet key reaches the store only when its node closes${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });

    assert.equal(await nodes.allowed(3), 3);
    await nodes.timer.advanceMs(2_000);
    assert.equal(await nodes.left(), 1_000);

    await nodes.close();
    assert.equal(await nodes.left(), 997);
  });

  test(`an exhausted key gets the base credit once, and again after a reset${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });
    await nodes.check("k", 1_000, 1);

    assert.equal(await nodes.allowed(20), 5);
    await nodes.timer.advanceMs(60_000);
    assert.equal(await nodes.allowed(20), 0, "time has freed the credit, but nothing is left");

    for (const key of ["k", "k-2"]) await nodes.limiters[1]!.reset({ ...KEY, key });
    await nodes.timer.advanceMs(2_000);
    assert.equal(await nodes.allowed(20), 20);
    await nodes.close();
  });

  test(`a key that the store has denied gets no base credit${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });
    await nodes.check("k", 1_000, 1);

    assert.equal((await nodes.check("k", 6)).allowed, false);
    assert.equal(await nodes.allowed(5), 0);
    await nodes.close();
  });

  test(`a key on one warm node gets exactly its limit${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });
    assert.equal(await nodes.allowed(1_100), 1_000);
    await nodes.close();
  });
}

test("refunds do not renew the base credit of an exhausted key", async () => {
  const nodes = await createWarmNodes();
  await nodes.check("k", 1_000, 1);

  let allowed = 0;
  for (let round = 0; round < 10; round += 1) {
    allowed += await nodes.allowed(10);
    await nodes.limiter.refund(KEY);
  }

  assert.ok(allowed <= 5 + 10, `${allowed} units for ten refunds`);
  await nodes.close();
});

test("a small debt neither delays a block nor gets lost when the limits change", async () => {
  const nodes = await createWarmNodes();
  await nodes.allowed(2);

  nodes.limiter.setOverride("api", "k", { blocked: true });
  assert.equal(await nodes.allowed(1), 0);

  nodes.limiter.setOverride("api", "k", { limits: [fixedWindow({ limit: 40, window: "10m" })] });
  assert.equal(await nodes.allowed(50), 38);
  await nodes.close();
});

test("a warm node gives no base credit for a calendar quota, or during an outage", async () => {
  const quota = await createWarmNodes({}, [calendarWindow({ limit: 1e9, per: "month" })]);
  assert.equal((await quota.check("k")).source, "store");
  await quota.close();

  const nodes = await createWarmNodes();
  nodes.store.set("down");
  await nodes.timer.advanceMs(3_000);
  assert.equal((await nodes.check("k")).source, "fail-open");
  await nodes.close();
});

test("if small debts fill the memory, they are paid, so that new keys get credit again", async () => {
  const limits = [fixedWindow({ limit: 100, window: "2m" })];
  const nodes = await createNodes(limits, { maxBytes: 10_000 });
  await nodes.timer.advanceMs(60_000);
  for (let user = 0; user < 30; user += 1) await nodes.check(`user:${user}`, 3);
  assert.equal((await nodes.check("while full")).source, "store");

  await nodes.timer.advanceMs(1_000);
  await nodes.check("sweeps");

  assert.equal((await nodes.check("new")).source, "credit");
  assert.equal(await nodes.left("user:0"), 97);
  await nodes.close();
});

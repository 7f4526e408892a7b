// The units that a node allows before the store responds, and how they are remembered.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createLimiter, fixedWindow, TidegateError, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createFaultyStore, type FaultyStore } from "../../support/faulty-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";
import { createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const TEN = fixedWindow({ limit: 10, window: "20s" });
const LENDS = { maxOvershoot: 0.5, onStoreFailure: "deny" } as const;
const request = { policy: "api", key: "k" };
/** Makes resets fail until the returned function is called. */
function failResets(store: FaultyStore): () => void {
  const { run } = store;
  const down = () => Promise.reject(new TidegateError("STORE_UNAVAILABLE", "test"));
  store.run = (command) => (command.kind === "reset" ? down() : run(command));
  return () => {
    store.run = run;
  };
}

/** Creates a node that has used up a key, and is certain that earlier nodes left no debt. */
async function createUsedUp(): Promise<HybridNodes> {
  const nodes = createHybridNodes([TEN], LENDS);
  await nodes.timer.advanceMs(60_000);
  assert.equal(await nodes.allowed(10), 10);
  return nodes;
}

/** Sends checks at once while the store does not respond. Returns the number of allowed ones. */
async function lent(
  { limiters, timer, store }: HybridNodes,
  times: number,
  limiter = limiters[0]!,
): Promise<number> {
  store.set("hung");
  let passed = 0;
  for (let time = 0; time < times; time += 1) {
    void limiter.check(request).then(({ allowed }) => {
      if (allowed) passed += 1;
    });
  }
  await settled();
  const fromMemory = passed;
  store.set("up");
  store.thaw();
  await timer.advanceMs(100);
  return fromMemory;
}

test("a policy that is set again does not lend the same units twice", async () => {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createFaultyStore(clock);
  const api = { limits: [fixedWindow({ limit: 10, window: "10s" })], maxOvershoot: 0.5 };
  const options = {
    policies: { api },
    store: wrapStore(store),
    clock,
    internal: { timer },
    coordination: "hybrid",
  } as const;
  const limiter = createLimiter(options);
  // By then the node is certain of the number of nodes, and that earlier ones left no debt.
  await timer.advanceMs(25_000);
  store.set("hung");
  let passed = 0;
  for (let n = 0; n < 12; n += 1) {
    if (n % 4 === 3) limiter.setPolicy("api", api);
    void limiter.check({ policy: "api", key: "k" }).then(({ allowed }) => {
      if (allowed) passed += 1;
    });
  }
  await timer.advanceMs(20);
  // No more until the store has charged them.
  assert.equal(passed, 3);
});

test("a failed reset does not lend again, and drops neither leases nor debts", async () => {
  const nodes = await createUsedUp();
  const { limiter, store, timer } = nodes;
  let allowed = 0;
  for (let round = 0; round < 5; round += 1) {
    await timer.advanceMs(1_500);
    allowed += await lent(nodes, 5);
    const succeed = failResets(store);
    await assert.rejects(limiter.reset(request), { code: "STORE_UNAVAILABLE" });
    succeed();
  }
  assert.ok(allowed <= 5, `${allowed} beyond the limit`);
  await limiter.reset(request);
  assert.equal(await nodes.allowed(10), 10, "of which none is owed any more");
  await nodes.close();
});

test("leased units are returned if a reset fails", async () => {
  const nodes = createHybridNodes([fixedWindow({ limit: 1_000, window: "1h" })]);
  await nodes.check("k");
  assert.ok((await nodes.left()) < 999);
  failResets(nodes.store);
  await assert.rejects(nodes.limiter.reset(request), { code: "STORE_UNAVAILABLE" });
  await nodes.timer.advanceMs(10);
  assert.equal(await nodes.left(), 999);
  await nodes.close();
});

test("a key with an unknown debt is queried until the debt is known, and then dropped", async () => {
  const nodes = await createUsedUp();
  const { limiter, store, timer } = nodes;
  await timer.advanceMs(1_500);
  store.set("hung");
  const beyond = limiter.check(request);
  for (const near of [0.5, 0.6, 0.7]) {
    limiter.setPolicy("api", { limits: [TEN], nearLimit: near, ...LENDS });
    void limiter.check(request);
    await settled();
  }
  assert.equal((await beyond).allowed, true);
  store.lose();
  store.set("up");
  const asked = nodes.asked;
  await timer.advanceMs(10_000);
  assert.ok(nodes.asked > asked, "nobody asked for the key");
  const answered = nodes.asked;
  await timer.advanceMs(3_600_000);
  assert.equal(nodes.asked, answered);
  assert.equal(timer.size, 1, "only announcements are left");
  await nodes.close();
});

for (const refill of ["10/s", "100/m"] as const) {
  test(`after a change of limits, a node lends only for keys without debt in the store: ${refill}`, async () => {
    const before = { limits: [tokenBucket({ capacity: 100, refill: "100/m" })], maxOvershoot: 1 };
    const after = { limits: [tokenBucket({ capacity: 10, refill })], maxOvershoot: 1 };
    const nodes = createHybridNodes(before.limits, before, { count: 2 });
    const { limiters, timer } = nodes;
    await timer.advanceMs(120_000);
    assert.equal(await nodes.allowed(100), 100);
    await timer.advanceMs(500);
    assert.ok((await lent(nodes, 50)) >= 49, "what the first of them may owe");
    for (const limiter of limiters) limiter.setPolicy("api", { ...after, coordination: "hybrid" });
    await timer.advanceMs(refill === "10/s" ? 1_500 : 10_000);
    assert.equal(await lent(nodes, 5, limiters[1]), 0, "the key is in debt still");
    await timer.advanceMs(120_000);
    assert.equal((await nodes.check("k", 1, 1)).allowed, true);
    await nodes.close();
  });
}

test("a policy that is set again with the same limits lends as before", async () => {
  const nodes = createHybridNodes([TEN], LENDS);
  await nodes.timer.advanceMs(60_000);
  nodes.limiter.setPolicy("api", { limits: [TEN], nearLimit: 0.5, ...LENDS });
  await nodes.timer.advanceMs(60_000);
  assert.equal(await lent(nodes, 9), 5);
  await nodes.close();
});

// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. Under a limit that needs over a minute to refill, a key of which
// the store has said nothing gets only the *base credit*. A node earns it with its uptime, up to five units, and is
// then *warm*.
//
// There are two nodes. `nodes.check(key, cost, node)` sends one check, `nodes.allowed(times)` counts the allowed ones
// of several, and `nodes.left()` reads the store. checkNow() decides from memory, or returns undefined.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, type Limit } from "tidegate";
import { test } from "vitest";
import { COUNT_NODES_MS, createHybridNodes, type HybridNodesOptions } from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const LIMIT = 1_000;
const TEN_MINUTES = fixedWindow({ limit: LIMIT, window: "10m" });
const BASE_CREDIT = 5;
/** Each node earns its half of a quarter of the limit in ten minutes: 125 units in 600 s. */
const MS_PER_UNIT = 4_800;
const OTHER_NODE = 1;

async function createNodes(limits: Limit[], options: HybridNodesOptions = {}) {
  const nodes = createHybridNodes(limits, { maxOvershoot: 0.25 }, { count: 2, ...options });
  await nodes.timer.advanceMs(COUNT_NODES_MS);
  return nodes;
}

/** Creates nodes with an uptime of 3.5 + 21 s, which is just enough to earn five units. */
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
    await nodes.timer.advanceMs(MS_PER_UNIT);
  }

  assert.deepEqual(baseCredits, [0, 1, 2, 3, 4, 5, 5, 5]);
  await nodes.close();
});

test("a job leaves no more units unpaid than its uptime has earned", async () => {
  const nodes = await createNodes([TEN_MINUTES]);

  // It takes each unit as soon as it can, which never makes a payment due, and all the rest at its end.
  let allowed = 0;
  for (let step = 0; step < 5; step += 1) {
    await nodes.timer.advanceMs(MS_PER_UNIT);
    if (nodes.limiter.checkNow(KEY)?.allowed) allowed += 1;
  }
  while (nodes.limiter.checkNow(KEY)?.allowed) allowed += 1;

  const paid = LIMIT - (await nodes.left());
  assert.equal(allowed - paid, BASE_CREDIT);
  await nodes.close();
});

for (const asList of [false, true]) {
  const suffix = asList ? ": a list" : "";

  test(`a quiet key reaches the store only when its node closes${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });

    assert.equal(await nodes.allowed(3), 3);
    await nodes.timer.advanceMs(2_000);
    assert.equal(await nodes.left(), LIMIT);

    await nodes.close();
    assert.equal(await nodes.left(), LIMIT - 3);
  });

  test(`an exhausted key gets the base credit once, and again after a reset${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });
    await nodes.check("k", LIMIT, OTHER_NODE);

    assert.equal(await nodes.allowed(20), BASE_CREDIT);
    await nodes.timer.advanceMs(60_000);
    assert.equal(await nodes.allowed(20), 0, "time has freed the credit, but nothing is left");

    // "k-2" is the second key of a list.
    for (const key of ["k", "k-2"]) await nodes.limiters[OTHER_NODE]!.reset({ ...KEY, key });
    await nodes.timer.advanceMs(2_000);
    assert.equal(await nodes.allowed(20), 20);
    await nodes.close();
  });

  test(`a key that the store has denied gets no base credit${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });
    await nodes.check("k", LIMIT, OTHER_NODE);

    assert.equal((await nodes.check("k", BASE_CREDIT + 1)).allowed, false);
    assert.equal(await nodes.allowed(5), 0);
    await nodes.close();
  });

  test(`a key on one warm node gets exactly its limit${suffix}`, async () => {
    const nodes = await createWarmNodes({ asList });
    assert.equal(await nodes.allowed(LIMIT + 100), LIMIT);
    await nodes.close();
  });
}

test("refunds do not renew the base credit of an exhausted key", async () => {
  const nodes = await createWarmNodes();
  await nodes.check("k", LIMIT, OTHER_NODE);

  let allowed = 0;
  for (let round = 0; round < 10; round += 1) {
    allowed += await nodes.allowed(10);
    await nodes.limiter.refund(KEY);
  }

  assert.ok(allowed <= BASE_CREDIT + 10, `${allowed} units for ten refunds`);
  await nodes.close();
});

test("a small debt neither delays a block nor gets lost when the limits change", async () => {
  const nodes = await createWarmNodes();
  await nodes.allowed(2);

  nodes.limiter.setOverride("api", "k", { blocked: true });
  assert.equal(await nodes.allowed(1), 0);

  nodes.limiter.setOverride("api", "k", { limits: [fixedWindow({ limit: 40, window: "10m" })] });
  assert.equal(await nodes.allowed(50), 40 - 2);
  await nodes.close();
});

test("a warm node gives no base credit for a calendar quota", async () => {
  const nodes = await createWarmNodes({}, [calendarWindow({ limit: 1e9, per: "month" })]);
  assert.equal((await nodes.check("k")).source, "store");
  await nodes.close();
});

test("a warm node gives no base credit during an outage", async () => {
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

  // Each request makes the node visit a few accounts, and drop those that it no longer needs.
  await nodes.check("sweeps");

  assert.equal((await nodes.check("new")).source, "credit");
  assert.equal(await nodes.left("user:0"), 100 - 3);
  await nodes.close();
});

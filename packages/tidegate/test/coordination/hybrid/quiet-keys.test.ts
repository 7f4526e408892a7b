import assert from "node:assert/strict";
import { test } from "node:test";
import { calendarWindow, fixedWindow, type PolicyOptions, slidingLog, tokenBucket } from "tidegate";
import { MAX_QUIET_KEYS } from "../../../src/coordination/hybrid/quiet-keys.ts";
import { createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const limits = [tokenBucket({ capacity: 100, refill: "100/h" })];
const KEY = { policy: "api", key: "k" };

/** Two nodes. Each has a share of 10 units, which regains one in six minutes. */
async function createNodes(asList = false): Promise<HybridNodes> {
  const nodes = createHybridNodes(
    limits,
    { maxOvershoot: 0.2 },
    { count: 2, asList, rareRequests: 2 },
  );
  assert.equal(nodes.limiter.checkNow(KEY), undefined, "the number of nodes is not certain yet");
  await nodes.timer.advanceMs(3_500);
  return nodes;
}

for (const asList of [false, true]) {
  const kind = asList ? "a list" : "a check";

  test(`the store counts a key only when its share runs out: ${kind}`, async () => {
    const nodes = await createNodes(asList);
    assert.equal(await nodes.allowed(9), 9);
    assert.deepEqual([(await nodes.check("k")).remaining, await nodes.left()], [90, 100]);
    assert.deepEqual([(await nodes.check("k")).remaining, await nodes.left()], [89, 89]);
    assert.equal(await nodes.allowed(120), 89);
    assert.equal(await nodes.allowed(20, "k", 1), 10, "the share of the other node");
    await nodes.close();
  });

  test(`without maxOvershoot, only a busy key gets spare units: ${kind}`, async () => {
    const nodes = createHybridNodes(limits, {}, { asList, rareRequests: 2 });
    for (let count = 1; count <= 5; count += 1) {
      await nodes.check("k", 5);
      assert.equal(await nodes.left(), 100 - 5 * count);
      await nodes.timer.advanceMs(600);
    }
    assert.ok(nodes.events.every(({ kind }) => kind === "granted"));
    await nodes.allowed(3);
    assert.equal(nodes.limiter.checkNow(KEY)?.source, "lease");
    await nodes.close();
  });
}

test("only time refills a share: a reset and a new policy do not", async () => {
  const nodes = await createNodes();
  const { limiter } = nodes;
  await nodes.allowed(10);
  await limiter.reset(KEY);
  limiter.setPolicy("api", { limits, maxOvershoot: 0.2, nearLimit: 0.5 });
  assert.equal(limiter.checkNow(KEY), undefined);
  assert.equal(await nodes.left(), 100, "units from before the reset are not charged");
  await nodes.timer.advanceMs(360_000);
  assert.deepEqual([limiter.checkNow(KEY)?.allowed, limiter.checkNow(KEY)], [true, undefined]);
  await nodes.close();
});

test("a block holds on its node at once, and on another once its share has run out", async () => {
  const nodes = await createNodes();
  await nodes.limiter.block(KEY, "1h");
  assert.deepEqual([await nodes.allowed(20), await nodes.allowed(20, "k", 1)], [0, 10]);
  await nodes.timer.advanceMs(800_000);
  assert.equal(await nodes.allowed(1, "k", 1), 0, "although the share has refilled");
  nodes.limiter.setOverride("api", "eve", { blocked: true });
  assert.equal(await nodes.allowed(1, "eve"), 0);
  await nodes.close();
});

test("a refund finds the units of a share, and an override with a window is exact", async () => {
  const nodes = await createNodes();
  await nodes.allowed(5);
  assert.equal((await nodes.limiter.refund({ ...KEY, cost: 2 })).remaining, 97);
  for (const limiter of nodes.limiters)
    limiter.setOverride("api", "w", { limits: [fixedWindow({ limit: 50, window: "1d" })] });
  assert.deepEqual([await nodes.allowed(60, "w"), await nodes.allowed(5, "w", 1)], [50, 0]);
  await nodes.close();
});

test("a flood of new keys goes to the store, and refills no share", async () => {
  const nodes = await createNodes();
  const { limiter } = nodes;
  await nodes.allowed(10);
  for (let index = 1; index < MAX_QUIET_KEYS; index += 1)
    limiter.checkNow({ ...KEY, key: `${index}` });
  assert.deepEqual(
    [limiter.checkNow({ ...KEY, key: "new" }), limiter.checkNow(KEY)],
    [undefined, undefined],
  );
  await nodes.timer.advanceMs(361_000);
  assert.equal(limiter.checkNow({ ...KEY, key: "new" })?.allowed, true);
  await nodes.close();
});

test("quotas, thresholds and usage are rejected with maxOvershoot", async () => {
  const nodes = await createNodes();
  const month = [calendarWindow({ limit: 10, per: "month" })];
  const wrong: PolicyOptions[] = [
    { limits: month },
    { limits, plans: { month } },
    {
      limits,
      plans: { log: [slidingLog({ name: "log", limit: 9, window: "1h" })] },
      thresholds: { log: [0.5] },
    },
  ];
  for (const policy of wrong)
    assert.throws(
      () => nodes.limiter.setPolicy("api", { ...policy, maxOvershoot: 0.1 }),
      /maxOvershoot must be left out with/,
    );
  await assert.rejects(nodes.limiter.usage(KEY), /policy must be a policy without maxOvershoot/);
  await nodes.close();
});

test("units that the bucket has regained are not charged, so a caller within its limit is not denied", async () => {
  const nodes = await createNodes();
  for (const node of [0, 1]) await nodes.allowed(10, "k", node);
  // The bucket is full again, but each share has regained only two units.
  await nodes.timer.advanceMs(720_000);
  for (const node of [0, 1]) assert.equal((await nodes.check("k", 50, node)).allowed, true);
  await nodes.close();
});

test("a decision from a share has the reset and the nearLimit of the limit that it names", async () => {
  const second = tokenBucket({ capacity: 20, refill: "20/s" });
  const nodes = createHybridNodes([...limits, second], { maxOvershoot: 0.5, nearLimit: 0.5 });
  await nodes.timer.advanceMs(3_500);
  const { limit, remaining, resetAfterMs, nearLimit } = await nodes.check("k", 10);
  assert.deepEqual([limit, remaining, resetAfterMs, nearLimit], [20, 10, 500, true]);
  await nodes.close();
});

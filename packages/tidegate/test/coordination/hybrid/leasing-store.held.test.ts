// Units that lie in the lease of another node are held, not spent.

import assert from "node:assert/strict";
import { test } from "node:test";
import { calendarWindow, slidingWindow } from "tidegate";
import { onlyLong } from "tidegate-test-support/size";
import { createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const open = (limit: number) =>
  createHybridNodes([calendarWindow({ limit, per: "month" })], {}, { count: 2 });

async function usageOf({ limiters }: HybridNodes): Promise<number[]> {
  const { used, held } = (await limiters[1]!.usage({ policy: "api", key: "k" })).limits[0]!;
  return [used, held];
}

/** Asks the second node, and waits as told. Returns the milliseconds until it allows. */
async function msUntilAllowed(nodes: HybridNodes, cost: number): Promise<number> {
  const sinceUs = nodes.clock.now();
  for (let tries = 0; tries < 30; tries += 1) {
    const { allowed, retryAfterMs, onlyHeld } = await nodes.check("k", cost, 1);
    if (allowed) break;
    assert.ok(onlyHeld && retryAfterMs! <= 1_000, `a wait of ${retryAfterMs} ms`);
    await nodes.timer.advanceMs(retryAfterMs!);
  }
  return (nodes.clock.now() - sinceUs) / 1_000;
}

test("usage shows a lease as held until its node returns it", async () => {
  const nodes = open(40_000);
  await nodes.check("k", 5_000);
  const [used, held] = await usageOf(nodes);
  assert.deepEqual([used, held], [5_000, 35_000 - (await nodes.left())]);
  assert.ok(held! > 0);
  await nodes.timer.advanceMs(1_300);
  assert.deepEqual(await usageOf(nodes), [5_000, 0]);
  await nodes.close();
});

for (const cost of [34_997, 35_000]) {
  test(`a cost of ${cost} that lacks leased units is allowed within the stated time`, async () => {
    const nodes = open(40_000);
    await nodes.check("k", 5_000);
    const ms = await msUntilAllowed(nodes, cost);
    assert.ok(ms > 0 && ms <= 1_000, `${ms} ms`);
    await nodes.close();
  });
}

test("a node that stops asking at any time in its lease returns it within the stated time", {
  skip: onlyLong,
}, async () => {
  for (let lastMs = 0; lastMs <= 2_000; lastMs += 20) {
    const nodes = open(40_000);
    let left = 40_000;
    for (let ms = 0; ms <= lastMs; ms += 20, left -= 20) {
      if (ms > 0) await nodes.timer.advanceMs(20);
      await nodes.check("k", 20);
    }
    const ms = await msUntilAllowed(nodes, left);
    assert.ok(ms <= 1_000, `${ms} ms after a last request at ${lastMs} ms`);
    await nodes.close();
  }
});

test("a lease that ends with its window is back in the store 0.25 s later", async () => {
  const limits = [slidingWindow({ limit: 100, window: "1m" })];
  const nodes = createHybridNodes(limits, { syncInterval: "5s" }, { count: 2 });
  await nodes.timer.advanceMs(60_000 - ((nodes.clock.now() / 1_000) % 60_000) - 10);
  await nodes.check("k", 5);
  assert.ok((await usageOf(nodes))[1]! > 0);
  await nodes.timer.advanceMs(260);
  assert.deepEqual(await usageOf(nodes), [5, 0]);
  await nodes.close();
});

test("unused units are back in the store 0.75 s after the last request", async () => {
  for (let lastMs = 0; lastMs <= 2_000; lastMs += 60) {
    const nodes = open(40_000);
    for (let ms = 0; ms <= lastMs; ms += 20) {
      if (ms > 0) await nodes.timer.advanceMs(20);
      await nodes.check("k", 20);
    }
    await nodes.timer.advanceMs(750);
    assert.equal(await nodes.left(), 40_000 - 20 - lastMs, `after a last request at ${lastMs} ms`);
    await nodes.close();
  }
});

test("trap 45: the last units of a quota get a hint while they are leased, and an exact wait when spent", async () => {
  const nodes = open(1_000);
  assert.equal(await nodes.allowed(945), 945);
  for (let unit = 0; unit < 55; unit += 1) assert.ok((await msUntilAllowed(nodes, 1)) <= 1_000);
  await nodes.timer.advanceMs(4_000);
  const { allowed, retryAfterMs, onlyHeld } = await nodes.check("k", 1, 1);
  assert.deepEqual([allowed, retryAfterMs! > 3_600_000, onlyHeld], [false, true, undefined]);
  assert.deepEqual(await usageOf(nodes), [1_000, 0]);
  await nodes.close();
});

test("schedule keeps a job whose units another node has leased", async () => {
  const nodes = open(40_000);
  await nodes.check("k", 5_000);
  const request = { policy: "api", key: "k", cost: 30_000 };
  const job = nodes.limiters[1]!.schedule(request, undefined, { maxWait: "5s" });
  await nodes.timer.advanceMs(3_000);
  assert.equal((await job).allowed, true);
  await nodes.close();
});

test("a lease that ends with its period leaves the total of that period", async () => {
  const limits = [calendarWindow({ limit: 40_000, per: "month", keepPrevious: true })];
  const nodes = createHybridNodes(limits);
  const read = async () => (await nodes.limiter.usage({ policy: "api", key: "k" })).limits[0]!;
  nodes.clock.advanceMs(Date.parse((await read()).periodEnd!) - nodes.clock.now() / 1_000 - 100);
  await nodes.check("k", 5_000);
  assert.ok((await read()).held > 0);
  await nodes.timer.advanceMs(1_300);
  assert.equal((await read()).previous, 5_000);
  await nodes.close();
});

test("the last unit of a lease has the time of the next one", async () => {
  const nodes = createHybridNodes([slidingWindow({ limit: 600, window: "1m" })], {}, { count: 1 });
  for (let taken = 1; taken < 600; taken += 1) await nodes.check("k", 1);
  const { nextUnitAfterMs, resetAfterMs } = await nodes.check("k", 1);
  assert.equal(nextUnitAfterMs, resetAfterMs - 60_000 + 100);
});

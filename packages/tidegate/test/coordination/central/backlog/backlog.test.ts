// The backlog of an outage has a bound in bytes, prefers long limits, and reports what it loses in one warning.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { findBacklog } from "../../../../src/calls/owed/saved-backlog.ts";
import { ada, monthly, startNode } from "../outage-node.ts";

const hourly = [fixedWindow({ limit: 100, window: "1h" })];
const keysOf = (prefix: string, length: number) =>
  Array.from({ length }, (_, index) => `${prefix}-${index}`);
const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);

test("a full backlog keeps the units of long limits, and one warning has the number of the others", async () => {
  const node = await startNode({}, { maxBytes: 100_000 });
  node.limiter.setPolicy("hourly", { limits: hourly, onStoreFailure: "local", timeout: 50 });
  const short = keysOf("visitor", 500).map((key) => ({ policy: "hourly", key, cost: 2 }));
  const long = keysOf("customer", 100).map((key) => ({ ...ada, key, cost: 3 }));
  await node.goDown();
  for (const request of [...short.slice(0, 250), ...long, ...short.slice(250)]) {
    await node.limiter.check(request);
  }
  assert.deepEqual(node.losses, []);

  await node.recover();

  const usedBy = async (requests: typeof long) =>
    sum((await Promise.all(requests.map(({ policy, key }) => node.used({ policy, key })))).flat());
  assert.equal(await usedBy(long), 300);
  const lost = 1_000 - (await usedBy(short));
  assert.ok(lost > 800 && lost < 1_000, `${lost} units are lost`);

  assert.deepEqual(findBacklog(node.limiter)!.takeDropped(), [], "no bill lacks them");
  await node.limiter.close();
  assert.equal(node.losses.length, 1);
  assert.match(
    node.losses[0]!,
    new RegExp(`^The store has not received ${lost} units from an outage`),
  );
});

test("the requests of one key take no more room than one, even with refunds and settled reservations", async () => {
  const limits = [{ ...monthly, limit: 1_000_000 }];
  const { limiter, store, goDown, recover, used } = await startNode(
    { limits },
    { maxBytes: 100_000 },
  );
  await goDown();
  for (let time = 0; time < 1_000; time += 1) {
    await limiter.check({ ...ada, cost: 3 });
    await limiter.refund(ada);
    await limiter.settle(await limiter.reserve({ ...ada, cost: 10 }), time % 2 === 0 ? 0 : 12);
  }

  await recover();

  assert.equal(store.calls.filter((call) => call === "take").length, 1);
  assert.deepEqual(await used(), [8_000]);
});

test("a debt is as old as its first unit, although later ones have joined it", async () => {
  const { limiter, clock, goDown } = await startNode();
  // The checks that open the circuit are denied, so they owe nothing.
  limiter.setPolicy("strict", { limits: hourly, onStoreFailure: "deny" });
  await goDown("strict");
  const firstServedAt = clock.now();
  await limiter.check(ada);

  clock.advanceMs(60_000);
  await limiter.check(ada);

  assert.equal(findBacklog(limiter)!.list({ isFinal: true })[0]!.since, firstServedAt);
});

test("expired units make room for new ones, and are no loss", async () => {
  const node = await startNode({ limits: hourly }, { maxBytes: 100_000 });
  await node.goDown();
  for (let hour = 0; hour < 10; hour += 1) {
    node.clock.advanceMs(3_600_000);
    for (const key of keysOf(`hour-${hour}`, 100)) await node.limiter.check({ ...ada, key });
  }

  await node.recover();

  assert.deepEqual(await node.used({ ...ada, key: "hour-9-99" }), [1]);
  await node.limiter.close();
  assert.deepEqual(node.losses, []);
});

test("a limiter that closes in an outage warns of its units and changes", async () => {
  const { limiter, goDown, countAllowed, losses } = await startNode();
  await limiter.check({ ...ada, key: "bob" });
  await goDown();
  await countAllowed(400);
  await limiter.reset({ ...ada, key: "bob" });

  await limiter.close();

  assert.equal(losses.length, 1);
  assert.match(losses[0]!, /400 units and 1 refunds or resets/);
});

test("the default of the chart's pods holds 100,000 customers of a quota", {
  tags: "release",
}, async () => {
  const limits = [tokenBucket({ name: "rate", capacity: 100, refill: "50/s" }), monthly];
  const { limiter, goDown } = await startNode({ limits }, { maxBytes: 128 * 2 ** 20 });
  await goDown();
  const keys = Array.from({ length: 100_000 }, (_, index) => `${index}`.padStart(36, "0"));
  for (const key of keys) await limiter.check({ ...ada, key });

  const backlog = findBacklog(limiter)!;
  const owing = new Set(backlog.list({ isFinal: true }).map(({ parts }) => parts[0]!.key));
  assert.ok(keys.every((key) => owing.has(key)));
  assert.deepEqual(backlog.takeDropped(), []);
});

// A node sends its backlog in small rounds, so that neither a recovering store nor a request suffers from it.

import assert from "node:assert/strict";
import { test } from "vitest";
import { ada, startNode } from "../outage-node.ts";

const KEYS = 1_000;

/** Returns a node whose store has just come back, and needs 10 ms for each call. The node owes a unit for each key. */
async function startWithBacklog() {
  const node = await startNode();
  await node.goDown();
  for (let index = 0; index < KEYS; index += 1)
    await node.limiter.check({ ...ada, key: `key-${index}` });
  node.store.set("up");
  await node.timer.advanceMs(60);

  const load = { inFlight: 0, peak: 0 };
  node.store.delay = (answer) => {
    load.inFlight += 1;
    load.peak = Math.max(load.peak, load.inFlight);
    node.timer.after(10, () => {
      load.inFlight -= 1;
      answer();
    });
  };
  const countCharges = () => node.store.calls.filter((call) => call === "take").length;
  return { ...node, load, countCharges };
}

test("the store gets 32 charges at a time, and rests for as long as they took", async () => {
  const { timer, load, countCharges } = await startWithBacklog();

  // The first round begins 250 ms after the first request of the outage.
  await timer.advanceMs(190 + 95);
  assert.equal(countCharges(), 5 * 32);

  await timer.advanceMs(600);
  assert.equal(countCharges(), KEYS);
  assert.equal(load.peak, 32);
});

test("a check does not wait for the backlog, even that of its own key", async () => {
  const { limiter, timer } = await startWithBacklog();

  const [decision] = await Promise.all([
    limiter.check({ ...ada, key: "key-999" }),
    timer.advanceMs(10),
  ]);

  assert.partialDeepStrictEqual(decision, { remaining: 998, source: "store" });
});

test("a check neither overtakes a long backlog of its key, nor waits for it", async () => {
  const { limiter, store, timer, goDown } = await startNode();
  await goDown();
  for (let index = 0; index < 1_000; index += 1) await limiter.check(ada, { id: `order-${index}` });
  store.set("up");
  await timer.advanceMs(60);
  store.set("hung");

  assert.partialDeepStrictEqual(await limiter.check(ada), { allowed: false, source: "fallback" });
});

test("a burst of checks sends at most 128 charges ahead", async () => {
  const { limiter, timer, countCharges } = await startWithBacklog();

  const checks = Array.from({ length: 300 }, (_, index) =>
    limiter.check({ ...ada, key: `key-${index}` }),
  );
  assert.ok(countCharges() <= 128);

  await timer.advanceMs(40);
  assert.ok((await Promise.all(checks)).every(({ source }) => source === "store"));
});

test("close() sends the whole backlog, even before a probe has found the store", async () => {
  const node = await startNode();
  await node.goDown();
  for (let index = 0; index < KEYS; index += 1)
    await node.limiter.check({ ...ada, key: `key-${index}` });
  node.store.set("up");

  await node.limiter.close();

  assert.equal(node.store.calls.filter((call) => call === "take").length, KEYS);
  assert.deepEqual(node.losses, []);
  assert.equal(node.timer.size, 0);
});

test("a server that stays down does not hold up the keys of the others", async () => {
  const node = await startNode({}, { cluster: true });
  for (const server of ["a", "b"]) await node.goDown("api", server);
  for (let index = 0; index < KEYS; index += 1)
    await node.limiter.check({ ...ada, key: `a-${index}` });
  await node.limiter.check({ ...ada, key: "bob", cost: 7 });

  node.store.set("up", "b");
  await node.timer.advanceMs(2_000);

  await node.inOtherNode(async (other) => {
    assert.equal((await other.peek({ ...ada, key: "bob" })).remaining, 993);
  });
});

// A node sends its backlog in small rounds, so that neither a recovering store nor a request suffers from it.

import assert from "node:assert/strict";
import { findBacklog, restoreDebt, saveDebt } from "tidegate/internal/service";
import { test } from "vitest";
import { ada, startNode } from "../outage-node.ts";

const KEYS = 1_000;

/** Returns a node whose store has just come back, and delays each answer. The node owes a unit for each key. */
async function startWithBacklog(delayMs = 10, keys = KEYS) {
  const node = await startNode();
  await node.goDown();
  for (let index = 0; index < keys; index += 1)
    await node.limiter.check({ ...ada, key: `key-${index}` });
  node.store.set("up");
  await node.timer.advanceMs(60);

  const load = { inFlight: 0, peak: 0 };
  node.store.delay = (answer) => {
    load.inFlight += 1;
    load.peak = Math.max(load.peak, load.inFlight);
    node.timer.after(delayMs, () => {
      load.inFlight -= 1;
      answer();
    });
  };
  const countCharges = () => node.store.calls.filter((call) => call === "take").length;
  return { ...node, load, countCharges };
}

test("a near store gets 32 charges at a time, and rests in between", async () => {
  const { timer, load, countCharges } = await startWithBacklog(2);

  // The first round begins 250 ms after the first request of the outage.
  await timer.advanceMs(190 + 4 * 7 + 1);
  assert.equal(countCharges(), 5 * 32);

  await timer.advanceMs(600);
  assert.equal(countCharges(), KEYS);
  assert.equal(load.peak, 32);
});

test("rounds stay small if the store needs longer for larger ones", async () => {
  const { store, timer, load, countCharges } = await startWithBacklog();
  store.delay = (answer) => {
    load.inFlight += 1;
    load.peak = Math.max(load.peak, load.inFlight);
    timer.after(load.inFlight, () => {
      load.inFlight -= 1;
      answer();
    });
  };

  await timer.advanceMs(3_000);

  assert.equal(countCharges(), KEYS);
  assert.ok(load.peak <= 64 + 1, `${load.peak} calls were in flight`);
});

test("a store that is 100 ms away has the units of 10,000 keys within 5 s", async () => {
  const { timer, countCharges } = await startWithBacklog(100, 10_000);

  await timer.advanceMs(5_000 - 100);

  assert.equal(countCharges(), 10_000);
});

test("a check does not wait for the backlog, even that of its own key", async () => {
  const { limiter, timer } = await startWithBacklog();

  const [decision] = await Promise.all([
    limiter.check({ ...ada, key: "key-999" }),
    timer.advanceMs(10),
  ]);

  assert.partialDeepStrictEqual(decision, { remaining: 998, source: "store" });
});

test("a check goes to the store although its key has a long backlog", async () => {
  const { limiter, store, timer, goDown, used } = await startNode();
  await goDown();
  for (let index = 0; index < 900; index += 1) await limiter.check(ada, { id: `order-${index}` });
  store.set("up");
  await timer.advanceMs(60);

  assert.equal((await limiter.check(ada)).source, "store");
  assert.deepEqual(await used(), [901]);
});

test("usage fails while the store lacks units of its key", async () => {
  const { limiter, store, timer, goDown, countAllowed, expire } = await startNode();
  await goDown();
  await countAllowed(400);
  store.set("up");
  await timer.advanceMs(60);
  store.set("hung");

  const rejected = assert.rejects(limiter.usage(ada), /has yet to receive this key's units/);
  await expire();
  await rejected;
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

test("a backlog that is kept is not sent into a silent store, so it still counts days later", async () => {
  const node = await startNode();
  await node.goDown();
  await node.countAllowed(400);
  node.store.set("hung");
  const backlog = findBacklog(node.limiter)!;
  backlog.keepAtClose();
  await Promise.all([node.limiter.close(), node.timer.advanceMs(5_000)]);

  const next = await startNode();
  next.clock.advanceMs(2 * 86_400_000);
  for (const debt of backlog.list({ isFinal: true })) restoreDebt(next.limiter, saveDebt(debt));

  assert.deepEqual(await next.used(), [400]);
  assert.deepEqual(node.losses, []);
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

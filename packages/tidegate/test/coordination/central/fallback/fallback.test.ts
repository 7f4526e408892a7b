// What the fallback has served, refunded and reset reaches the store when that is back: once, and in the
// period to which it belongs. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { settled } from "../../../support/manual-timer.ts";
import { ada, monthly, startNode } from "../outage-node.ts";

const DAY_MS = 86_400_000;

type Node = Awaited<ReturnType<typeof startNode>>;

/** Makes a call that the store receives, but does not answer within the timeout. */
async function timeOut<Result>(node: Node, call: () => Promise<Result>): Promise<Result> {
  node.store.set("hung");
  const result = call();
  await settled();
  await node.expire();
  return result;
}

// Periods

const SHORT_LIMITS = {
  bucket: tokenBucket({ capacity: 100, refill: "100/m" }),
  "fixed window": fixedWindow({ limit: 100, window: "1m" }),
  "window from the first request": fixedWindow({
    limit: 100,
    window: "1m",
    start: "first-request",
  }),
  "sliding window": slidingWindow({ limit: 100, window: "1m" }),
  log: slidingLog({ limit: 100, window: "1m" }),
};

for (const [name, short] of Object.entries(SHORT_LIMITS)) {
  test(`${name}: units of a window that has ended count only for the month`, async () => {
    const { clock, goDown, recover, countAllowed, used } = await startNode({
      limits: [short, monthly],
    });
    await goDown();
    assert.equal(await countAllowed(100), 100);
    clock.advanceMs(120_000);
    assert.equal(await countAllowed(30), 30);

    await recover();

    // A bucket has regained two units during the recovery.
    assert.deepEqual(await used(), [name === "bucket" ? 28 : 30, 130]);
  });
}

test("units of last month are added to its total, and deny nobody", async () => {
  const limits = [calendarWindow({ limit: 1_000, per: "month", keepPrevious: true })];
  const { limiter, clock, goDown, recover, countAllowed } = await startNode({ limits });
  await countAllowed(100);
  await goDown();
  await limiter.refund({ ...ada, cost: 10 });
  await countAllowed(900);
  clock.advanceMs((await limiter.peek(ada)).resetAfterMs);
  await countAllowed(7);

  await recover();

  assert.partialDeepStrictEqual((await limiter.usage(ada)).limits, [{ used: 7, previous: 990 }]);
});

test("a refund does not lower the count of a later window", async () => {
  const limits = [fixedWindow({ limit: 100, window: "1m" }), monthly];
  const { limiter, clock, goDown, recover, countAllowed, used } = await startNode({ limits });
  await countAllowed(50);
  await goDown();
  await countAllowed(10);
  await limiter.refund({ ...ada, cost: 30 });
  clock.advanceMs(60_000);
  await countAllowed(5);

  await recover();

  assert.deepEqual(await used(), [5, 35]);
});

test("units that have expired are not sent at all", async () => {
  const { store, clock, goDown, recover, countAllowed, losses } = await startNode();
  await goDown();
  await countAllowed(10);
  clock.advanceMs((31 + 93) * DAY_MS);

  await recover();

  assert.equal(store.calls.includes("take"), false);
  assert.deepEqual(losses, []);
});

// Calls that time out

test("a check that timed out is not sent again", async () => {
  const node = await startNode();
  assert.equal((await timeOut(node, () => node.limiter.check(ada))).source, "fallback");
  node.store.thaw();
  await timeOut(node, () => node.limiter.check({ ...ada, cost: 10 }));
  node.store.lose();

  await node.recover();

  assert.deepEqual(await node.used(), [1]);
});

test("a check that the fallback has allowed is charged if the store has denied it late", async () => {
  const node = await startNode();
  await node.inOtherNode((other) => other.check({ ...ada, cost: 1_000 }));

  assert.equal((await timeOut(node, () => node.limiter.check(ada))).allowed, true);
  node.store.thaw();
  await node.recover();

  assert.deepEqual(await node.used(), [1_001]);
});

for (const ending of ["thaw", "lose"] as const) {
  test(`a check with an id is charged once, whether or not the store has got it: ${ending}`, async () => {
    const node = await startNode();
    await timeOut(node, () => node.limiter.check({ ...ada, cost: 5 }, { id: "order-1" }));
    node.store[ending]();
    await node.recover();

    assert.equal((await node.limiter.check({ ...ada, cost: 5 }, { id: "order-1" })).allowed, true);
    assert.deepEqual(await node.used(), [5]);
  });

  test(`a refund that timed out is made once: ${ending}`, async () => {
    const node = await startNode();
    await node.countAllowed(20);
    await timeOut(node, () => node.limiter.refund({ ...ada, cost: 5 }));
    node.store[ending]();

    await node.recover();

    assert.deepEqual(await node.used(), [15]);
  });

  test(`a backlog whose answer is lost in a second outage is charged once: ${ending}`, async () => {
    const node = await startNode();
    await node.goDown();
    await node.countAllowed(400);
    node.store.set("up");
    await node.timer.advanceMs(60);

    node.store.set("hung");
    await node.timer.advanceMs(30_000);
    assert.ok(node.store.calls.includes("take"));
    node.store[ending]();
    await node.recover();

    assert.deepEqual(await node.used(), [400]);
    assert.deepEqual(node.losses, []);
  });
}

for (const ending of ["thaw", "lose"] as const) {
  test(`a reservation that timed out is charged its true cost once: ${ending}`, async () => {
    const node = await startNode();
    const reservation = await timeOut(node, () => node.limiter.reserve({ ...ada, cost: 10 }));
    node.store[ending]();
    await node.goDown();
    await node.limiter.settle(reservation, 500);

    await node.recover();
    await node.timer.advanceMs(2_000);

    assert.deepEqual(await node.used(), [500]);
  });
}

test("a check whose id the store has forgotten is reported, although nothing else is sent", async () => {
  const node = await startNode();
  await timeOut(node, () => node.limiter.check({ ...ada, cost: 100 }, { id: "order-1" }));
  node.store.lose();
  await node.goDown();
  node.clock.advanceMs(3_600_000);

  await node.recover();
  await node.timer.advanceMs(1_000);

  assert.match(node.losses.join(), /^The store has not received 100 units/);
});

test("a backlog that may have arrived is dropped once the store has forgotten its id", async () => {
  const node = await startNode();
  await node.goDown();
  await node.countAllowed(400);
  node.store.set("up");
  await node.timer.advanceMs(60);
  node.store.set("hung");
  await node.timer.advanceMs(1_300);
  node.store.lose();
  await node.goDown();
  node.clock.advanceMs(2 * 3_600_000);

  await node.recover();
  await node.limiter.close();

  assert.match(node.losses.join(), /^The store has not received 400 units/);
});

for (const requests of [ada, [ada, { ...ada, key: "bob" }]]) {
  test(`a late charge for a denied check is refunded: ${[requests].flat().length} keys`, async () => {
    const node = await startNode({ onStoreFailure: "deny" });
    await node.countAllowed(20);

    assert.equal((await timeOut(node, () => node.limiter.check(requests))).allowed, false);
    node.store.thaw();
    await node.recover();

    assert.deepEqual(await node.used(), [20]);
  });
}

for (const name of ["sliding window", "log"] as const) {
  test(`${name}: the refund of a late charge frees its own units, and not newer ones`, async () => {
    const node = await startNode({ limits: [SHORT_LIMITS[name]], onStoreFailure: "deny" });
    await node.countAllowed(20);
    await settled();
    node.clock.advanceMs(10_000);

    await timeOut(node, () => node.limiter.check({ ...ada, cost: 5 }));
    node.store.thaw();
    node.store.set("up");
    await settled();
    node.clock.advanceMs(20_000);
    await node.inOtherNode((other) => other.check({ ...ada, cost: 70 }));
    await node.recover();
    assert.deepEqual(await node.used(), [90]);

    // The first 20 units have left, and then the time of the refunded ones has passed too.
    node.clock.advanceMs(31_000);
    assert.deepEqual(await node.used(), [70]);
    node.clock.advanceMs(10_000);
    assert.deepEqual(await node.used(), [70]);
  });

  test(`${name}: a refund that arrives after its units have left frees no others`, async () => {
    const node = await startNode({ limits: [SHORT_LIMITS[name]], onStoreFailure: "deny" });
    await timeOut(node, () => node.limiter.check({ ...ada, cost: 5 }));
    node.store.thaw();
    node.store.set("up");
    await settled();
    node.clock.advanceMs(30_000);
    await node.inOtherNode((other) => other.check({ ...ada, cost: 70 }));

    node.store.set("hung");
    await node.timer.advanceMs(300);
    assert.equal(node.store.calls.at(-1), "give");
    node.clock.advanceMs(31_000);
    node.store.thaw();
    await node.recover();

    assert.deepEqual(await node.used(), [70]);
  });
}

test("a burst that a distant store answers too late is denied, and not charged", async () => {
  const node = await startNode({ onStoreFailure: "deny", timeout: "250ms" });
  await node.countAllowed(20);
  node.store.delay = (answer) => node.timer.after(300, answer);

  const checks = Array.from({ length: 200 }, () => node.limiter.check(ada));
  await node.timer.advanceMs(2_000);
  node.store.delay = undefined;
  await node.recover();

  const sources = (await Promise.all(checks)).map(({ source }) => source);
  assert.deepEqual(new Set(sources), new Set(["fail-closed"]));
  assert.deepEqual(await node.used(), [20]);
});

test("a sum that went to a slow store is sent again after a long second outage", async () => {
  const node = await startNode();
  await node.goDown();
  await node.countAllowed(400);
  node.store.set("up");
  node.store.delay = (answer) => node.timer.after(350, answer);
  const { run } = node.store;
  node.store.run = (command) => {
    node.store.set("hung");
    return run(command);
  };
  await node.timer.advanceMs(5_000);
  assert.ok(node.store.calls.includes("take"));

  Object.assign(node.store, { run, delay: undefined }).lose();
  node.clock.advanceMs(600_000);
  await node.recover();
  await node.timer.advanceMs(5_000);

  assert.deepEqual(await node.used(), [400]);
});

// Resets

for (const onStoreFailure of ["local", "share"] as const) {
  test(`${onStoreFailure}: a reset refunds only the units that its node has seen`, async () => {
    const node = await startNode({ onStoreFailure }, { nodes: 2 });
    await node.countAllowed(500);
    await node.goDown();
    await node.countAllowed(20);
    await node.limiter.reset(ada);
    await node.countAllowed(7);

    node.store.set("up");
    await node.inOtherNode((other) => other.check({ ...ada, cost: 300 }));
    await node.recover();

    assert.deepEqual(await node.used(), [307]);
  });
}

test("the reset of a key that the node has never seen fails in an outage", async () => {
  const { limiter, goDown } = await startNode();
  await goDown();

  await assert.rejects(limiter.reset(ada), { code: "STORE_UNAVAILABLE" });
});

test("a reset that the store runs late is not refunded as well", async () => {
  const node = await startNode({ limits: [fixedWindow({ limit: 1_000, window: "1d" })] });
  await node.limiter.check({ ...ada, cost: 500 });
  await timeOut(node, () => node.limiter.reset(ada));
  node.store.thaw();
  await settled();

  node.store.set("up");
  await node.inOtherNode((other) => other.check({ ...ada, cost: 300 }));
  await node.recover();

  assert.deepEqual(await node.used(), [300]);
});

// Calls just after an outage

test("a reservation that another node cancels before the backlog arrives takes nothing", async () => {
  const { limiter, store, goDown, recover, inOtherNode } = await startNode();
  await goDown();
  const reservation = await limiter.reserve({ ...ada, cost: 100 });
  store.set("up");

  await inOtherNode((other) => other.settle(reservation, 0));
  await recover();

  assert.partialDeepStrictEqual((await limiter.usage(ada)).limits, [{ used: 0, held: 0 }]);
});

for (const id of ["job-1", undefined]) {
  test(`a true cost counts in the window of its settlement, with the id ${id}`, async () => {
    const perMinute = fixedWindow({ limit: 100, window: "1m" });
    const node = await startNode({ limits: [perMinute, monthly] });
    await node.goDown();
    await node.limiter.settle(await node.limiter.reserve(ada, { id }), 90);
    node.clock.advanceMs(60_000);

    await node.recover();

    assert.deepEqual(await node.used(), [0, 90]);
  });
}

test("a reset just after the outage clears the units that were still to be sent", async () => {
  const { limiter, store, timer, goDown, recover, countAllowed, used } = await startNode();
  await goDown();
  await countAllowed(400);
  store.set("up");
  await timer.advanceMs(60);

  await limiter.reset(ada);
  await recover();

  assert.deepEqual(await used(), [0]);
});

test("the first check after the outage finds the units of its key", async () => {
  const { limiter, store, timer, goDown, countAllowed } = await startNode();
  await goDown();
  await countAllowed(1_000);
  store.set("up");
  await timer.advanceMs(60);

  assert.partialDeepStrictEqual(await limiter.check(ada), { allowed: false, source: "store" });
});

test("a list that another server denies leaves nothing in the backlog", async () => {
  const node = await startNode({}, { cluster: true });
  const bob = { ...ada, key: "bob" };
  await node.limiter.check({ ...bob, cost: 1_000 });
  await node.goDown("api", "another-key-of-the-same-server");

  assert.equal((await node.limiter.check([ada, bob])).allowed, false);
  assert.equal((await node.limiter.reserve([ada, bob])).allowed, false);
  node.store.set("up", "a");
  await node.recover();

  assert.deepEqual(await node.used(), [0]);
});

test("a request with chargeDenied is charged although its denial is cached", async () => {
  const { limiter, goDown, recover, countAllowed, used } = await startNode();
  await countAllowed(1_001);
  await goDown();

  assert.equal((await limiter.check({ ...ada, cost: 50 }, { chargeDenied: true })).allowed, false);
  await recover();

  assert.deepEqual(await used(), [1_050]);
});

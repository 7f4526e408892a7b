// During an outage, a node continues from the store's last answer for a key.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { ada, monthly, startNode } from "../outage-node.ts";

test("each limit of a policy continues, and not only the one in the last decision", async () => {
  const perSecond = fixedWindow({ limit: 5, window: "1s" });
  const { limiter, clock, goDown, countAllowed } = await startNode({
    limits: [perSecond, monthly],
  });
  await limiter.check({ ...ada, cost: 990 }, { chargeDenied: true });
  clock.advanceMs(1_000);
  assert.equal((await limiter.check({ ...ada, cost: 4 })).limit, 5);

  await goDown();
  assert.equal(await countAllowed(9), 1);
  clock.advanceMs(1_000);
  assert.equal(await countAllowed(9), 5);
  clock.advanceMs(1_000);
  assert.equal(await countAllowed(9), 0);
});

for (const sliding of [slidingLog, slidingWindow]) {
  test(`a settlement frees the store's units of a ${sliding.name}, and not those of the outage`, async () => {
    const { limiter, clock, goDown, countAllowed } = await startNode({
      limits: [sliding({ limit: 100, window: "100s" })],
    });
    const reservation = await limiter.reserve({ ...ada, cost: 60 });
    await goDown();
    clock.advanceMs(50_000);
    assert.equal(await countAllowed(99), 40);

    await limiter.settle(reservation, 10);
    assert.equal((await limiter.peek(ada)).remaining, 50);

    clock.advanceMs(60_000);
    assert.equal(await countAllowed(99), 60);
  });
}

const PACED = {
  bucket: tokenBucket({ capacity: 10, refill: "1/s" }),
  log: slidingLog({ limit: 10, window: "10s" }),
};

for (const [name, limit] of Object.entries(PACED)) {
  test(`a ${name} regains the store's units at their own times`, async () => {
    const { limiter, clock, goDown } = await startNode({ limits: [limit] });
    for (let time = 0; time < 10; time += 1) {
      await limiter.check(ada);
      clock.advanceMs(100);
    }
    const { retryAfterMs } = await limiter.peek({ ...ada, cost: 4 });

    await goDown();

    assert.partialDeepStrictEqual(await limiter.peek({ ...ada, cost: 4 }), {
      retryAfterMs,
      source: "fallback",
    });
  });
}

for (const [used, allowed] of [
  [0, 333],
  [400, 199],
  [990, 3],
  [999, 1],
  [1_000, 0],
] as const) {
  const limits = {
    month: monthly,
    bucket: tokenBucket({ capacity: 1_000, refill: "1/h" }),
    "sliding window": slidingWindow({ limit: 1_000, window: "1d" }),
  };
  for (const [name, limit] of Object.entries(limits)) {
    test(`${name}: with ${used} of 1,000 used, a share among three nodes allows ${allowed}`, async () => {
      const node = await startNode({ limits: [limit], onStoreFailure: "share" }, { nodes: 3 });
      await node.limiter.check({ ...ada, cost: used });

      await node.goDown();

      assert.equal(await node.countAllowed(400), allowed);
    });
  }
}

test("a key continues under its plan, and keeps its count if the plan changes in the outage", async () => {
  const plans = { pro: [{ ...monthly, limit: 2_000 }] };
  const { limiter, goDown } = await startNode({ plans });
  await limiter.check({ ...ada, plan: "pro", cost: 1_500 });

  await goDown();

  assert.equal((await limiter.check({ ...ada, plan: "pro" })).remaining, 499);
  assert.equal((await limiter.check(ada)).allowed, false);
});

for (const onStoreFailure of ["local", "share"] as const) {
  test(`${onStoreFailure}: a store that keeps failing hands out the limit once`, async () => {
    const { clock, goDown, recover, countAllowed } = await startNode({ onStoreFailure });
    let allowed = 0;
    for (let outage = 0; outage < 5; outage += 1) {
      await goDown();
      allowed += await countAllowed(300);
      await recover();
      allowed += await countAllowed(100);
      clock.advanceMs(3_600_000);
    }
    assert.equal(allowed, 1_000);
  });
}

test("an answer that lacks this node's backlog does not hand its units out again", async () => {
  const { limiter, store, timer, goDown, countAllowed } = await startNode();
  await goDown();
  await countAllowed(600);

  // The store answers reads, but fails the charge that was sent ahead of them.
  const { run } = store;
  store.run = (command) => {
    if (command.kind === "take") store.set("down");
    const outcome = run(command);
    store.set("up");
    return outcome;
  };
  store.set("up");
  await timer.advanceMs(60);
  assert.partialDeepStrictEqual(await limiter.peek(ada), { remaining: 400, source: "fallback" });
  assert.equal((await limiter.check({ ...ada, cost: 0 })).source, "store");

  await goDown();
  assert.equal(await countAllowed(1_000), 400);
});

for (const [name, create] of Object.entries({ slidingWindow, slidingLog })) {
  const limits = [create({ limit: 100, window: "1m" })];

  test(`${name}: an early burst leaves on time, although a request has followed it`, async () => {
    const { clock, goDown, countAllowed } = await startNode({ limits });
    await countAllowed(90);
    clock.advanceMs(50_000);
    await countAllowed(1);
    await goDown();

    assert.equal(await countAllowed(100), 9);
    clock.advanceMs(13_000);
    assert.equal(await countAllowed(100), 90);
  });

  test(`${name}: a late burst counts for its whole window, although a request came before it`, async () => {
    const { clock, goDown, countAllowed } = await startNode({ limits });
    await countAllowed(1);
    clock.advanceMs(50_000);
    await countAllowed(99);
    await goDown();

    clock.advanceMs(57_000);
    assert.equal(await countAllowed(100), 1);
  });
}

test("a store that is always too slow lets no more guesses pass than the limit", async () => {
  const { limiter, store, timer } = await startNode({
    limits: [slidingWindow({ limit: 5, window: "15m" })],
  });
  store.delay = (answer) => timer.after(200, answer);

  let allowed = 0;
  for (let guess = 0; guess < 40; guess += 1) {
    const [decision] = await Promise.all([limiter.check(ada), timer.advanceMs(55)]);
    if (decision.allowed) allowed += 1;
  }
  assert.equal(allowed, 5);
});

test("a reset through another node reaches the fallback with the next answer", async () => {
  const { limiter, goDown, recover, countAllowed, inOtherNode } = await startNode();
  await goDown();
  await countAllowed(1_000);
  await recover();

  await inOtherNode((other) => other.reset(ada));
  await limiter.check(ada);

  await goDown();
  assert.equal(await countAllowed(1_000), 999);
});

test("a permit from one outage is still held in the next", async () => {
  const limits = [monthly, concurrency({ limit: 1, ttl: "1h" })];
  const { limiter, goDown, recover } = await startNode({ limits });
  await goDown();
  assert.equal((await limiter.reserve(ada)).allowed, true);

  await recover();
  await goDown();

  assert.equal((await limiter.reserve(ada)).allowed, false);
});

test("a key near its limit outlasts a flood of new keys", async () => {
  const { limiter, goDown, countAllowed } = await startNode({}, { maxBytes: 100_000 });
  await limiter.check({ ...ada, cost: 990 });
  for (let index = 0; index < 2_000; index += 1)
    await limiter.check({ ...ada, key: `new-${index}` });

  await goDown();

  assert.equal(await countAllowed(20), 10);
});

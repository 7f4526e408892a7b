// Hybrid: decisions from memory, calls to the store, and no unit allowed twice.

import assert from "node:assert/strict";
import { test } from "node:test";
import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import { settled } from "../../support/manual-timer.ts";
import { numbersOf } from "../../support/numbers-of.ts";
import { BUCKET, createHybridNodes } from "./hybrid-nodes.ts";

const HOUR = fixedWindow({ limit: 100, window: "1h" });

test("a cold key waits for the store, and a warm one is decided in memory", async () => {
  const limit = fixedWindow({ limit: 1_000, window: "1h" });
  const { check, store, close } = createHybridNodes([limit]);
  const first = await check("k");
  assert.partialDeepStrictEqual(first, {
    allowed: true,
    source: "lease",
    limit: 1_000,
    remaining: 999,
  });
  assert.deepEqual(store.calls, ["lease"]);
  // A single node also gets the units that it may need during the lease.
  for (let time = 2; time <= 250; time += 1) {
    const decision = await check("k");
    assert.deepEqual([decision.source, decision.remaining], ["lease", 1_000 - time]);
  }
  assert.ok(store.calls.length <= 12, `${store.calls}`);
  await close();
});

test("all waiting checks of a key share one request, and are answered in order", async () => {
  const { check, store, close } = createHybridNodes([HOUR], { leaseFraction: 0 });
  const costs = [30, 40, 20, 5, 10, 5];
  const decisions = await Promise.all(costs.map((cost) => check("k", cost)));
  assert.deepEqual(store.calls, ["lease"]);
  assert.deepEqual(
    decisions.map(({ allowed }) => allowed),
    [true, true, true, true, false, true],
  );
  await close();
});

test("requests for leases within 5 ms are sent together, and the first at once", async () => {
  const { limiter, store, timer, clock, close } = createHybridNodes();
  const check = (key: string) => limiter.check({ policy: "api", key });
  await check("a");
  assert.equal(store.calls.length, 1);
  const later = [check("b"), check("c")];
  await timer.advanceMs(3);
  later.push(check("d"));
  await timer.advanceMs(1);
  assert.equal(store.calls.length, 1, "not before 5 ms are over");
  await timer.advanceMs(1);
  assert.equal(store.calls.length, 4);
  await Promise.all(later);
  clock.advanceMs(6);
  await check("e");
  assert.equal(store.calls.length, 5, "at once where it was quiet");
  await close();
});

test("a lease is renewed in the background before it runs out", async () => {
  const { limiter, timer, store, close } = createHybridNodes([
    tokenBucket({ capacity: 10_000, refill: "1000/s" }),
  ]);
  const waits: boolean[] = [];
  for (let step = 0; step < 1_500; step += 1) {
    const before = store.calls.length;
    const answer = limiter.check({ policy: "api", key: "k" });
    let isDone = false;
    void answer.then(() => {
      isDone = true;
    });
    await Promise.resolve();
    await Promise.resolve();
    waits.push(!isDone);
    await timer.advanceMs(2);
    assert.equal((await answer).allowed, true);
    assert.ok(store.calls.length - before <= 1);
  }
  assert.deepEqual(waits.indexOf(true), 0);
  assert.ok(waits.filter(Boolean).length <= 3, `${waits.filter(Boolean).length} checks waited`);
  assert.ok(store.calls.length < 40, `${store.calls.length} calls`);
  await close();
});

for (const limit of [
  HOUR,
  slidingWindow({ limit: 100, window: "1h" }),
  calendarWindow({ limit: 100, per: "day" }),
  tokenBucket({ capacity: 100, refill: "1/h" }),
]) {
  test(`nodes together allow exactly the limit: ${limit.algorithm}`, async () => {
    const nodes = createHybridNodes([limit], {}, { count: 5 });
    let passed = 0;
    for (let step = 0; step < 400; step += 1) {
      const answers = nodes.limiters.map((limiter) => limiter.check({ policy: "api", key: "k" }));
      await nodes.timer.advanceMs(7);
      for (const { allowed, source } of await Promise.all(answers)) {
        assert.equal(source, "lease");
        if (allowed) passed += 1;
      }
    }
    assert.equal(passed, 100);
    assert.equal(await nodes.left(), 0);
    await nodes.close();
  });
}

test("after an incomplete grant, a key over its limit is requested again no earlier than syncInterval", async () => {
  for (const syncInterval of [50, 100, 700]) {
    const limits = [tokenBucket({ capacity: 1_000, refill: "100/s" })];
    const nodes = createHybridNodes(limits, { syncInterval });
    const { check, timer, close } = nodes;
    await check("k", 1_000);
    assert.equal(await nodes.allowed(5), 0);
    await timer.advanceMs(5);
    const start = nodes.asked;
    const answers = await Promise.all([check("k"), check("k")]);
    assert.deepEqual(
      answers.map(({ allowed }) => allowed),
      [true, false],
    );
    const asked = nodes.asked;
    assert.equal(asked, start + 1);
    for (let ms = 0; ms < syncInterval - 1; ms += 1) {
      assert.equal((await check("k")).allowed, false, `after ${ms} ms`);
      await timer.advanceMs(1);
    }
    assert.equal(nodes.asked, asked, `${syncInterval}`);
    await timer.advanceMs(1);
    await check("k");
    await settled();
    assert.equal(nodes.asked, asked + 1, `${syncInterval}`);
    await close();
  }
});

test("while a denial is refreshed in the background, no check waits for the store", async () => {
  const nodes = createHybridNodes([HOUR]);
  const { check, timer, store, close } = nodes;
  await check("k", 100);
  assert.equal((await check("k")).allowed, false);
  const { asked } = nodes;
  await timer.advanceMs(900);
  store.set("hung");
  assert.equal((await check("k")).allowed, false);
  await settled();
  assert.equal(nodes.asked, asked + 1);
  assert.equal((await check("k")).allowed, false);
  store.set("up");
  store.thaw();
  await close();
});

const WAITS = [
  tokenBucket({ capacity: 20, refill: "3/s" }),
  tokenBucket({ capacity: 20, refill: "7/m" }),
  fixedWindow({ limit: 20, window: "7s" }),
  // A smaller one would be a log, which has no leases.
  slidingWindow({ limit: 21, window: "5s" }),
  calendarWindow({ limit: 20, per: "day" }),
];

for (const limits of [...WAITS.map((limit) => [limit]), WAITS.slice(0, 4)]) {
  for (const [syncInterval, asList] of [
    ["10ms", false],
    ["100ms", false],
    ["100ms", true],
    ["3s", false],
  ] as const) {
    const name = limits
      .map(numbersOf)
      .map(({ algorithm, windowUs }) => `${algorithm} of ${windowUs / 1e6} s`);
    const setting = `syncInterval ${syncInterval}${asList ? ", a list" : ""}`;
    test(`retryAfterMs is correct: ${name.join(", ")}, ${setting}`, async () => {
      for (const [spent, first, cost] of [
        [20, 1, 1],
        [20, 5, 17],
        [20, 17, 5],
        [13, 8, 20],
        [13, 8, 9],
        [0, 13, 9],
      ] as const) {
        const nodes = createHybridNodes(limits, { syncInterval }, { count: 2, asList });
        const { check, timer } = nodes;
        if (spent > 0) await check("k", spent, 1);
        await check("k", first);
        const denied = await check("k", cost);
        const said = `${spent}, ${first}, ${cost}: ${JSON.stringify(denied)}`;
        assert.equal(denied.allowed, false, said);
        assert.ok(denied.retryAfterMs! > 0, said);
        assert.ok(denied.remaining >= 0 && denied.remaining < cost, said);
        assert.ok(denied.resetAfterMs >= 0, said);
        await timer.advanceMs(denied.retryAfterMs!);
        const again = await check("k", cost);
        assert.equal(again.allowed, true, `${said}, then ${JSON.stringify(again)}`);
        await nodes.close();
      }
    });
  }
}

test("a cost above the limit is always denied, without repeated requests", async () => {
  const { check, store, close, left } = createHybridNodes([HOUR]);
  await check("k");
  const never = await check("k", 101);
  assert.deepEqual([never.allowed, never.retryAfterMs], [false, null]);
  const calls = store.calls.length;
  for (let time = 0; time < 50; time += 1) {
    assert.equal((await check("k", 101)).retryAfterMs, null);
  }
  assert.equal(store.calls.length, calls);
  await close();
  assert.equal(await left(), 99, "and does not make a node want more");
});

test("a cost above the leased units takes all of them and requests the rest", async () => {
  const { check, left, close, allowed } = createHybridNodes([HOUR], { leaseFraction: 0.5 });
  await check("k", 10);
  const inHand = 90 - (await left());
  assert.equal(inHand, 4);
  const all = await check("k", 90);
  assert.deepEqual([all.allowed, all.remaining], [true, 0]);
  assert.equal(await allowed(3), 0);
  await close();
  assert.equal(await left(), 0);
});

test("a cost of 0 peeks at the leased units", async () => {
  const { check, limiter, store, close } = createHybridNodes([HOUR]);
  await check("k", 10);
  const peeked = await check("k", 0);
  assert.deepEqual([peeked.allowed, peeked.remaining, peeked.limits], [true, 90, undefined]);
  const peek = await limiter.peek({ policy: "api", key: "k", cost: 90 });
  assert.partialDeepStrictEqual(peek, { allowed: true, remaining: 90, source: "store" });
  assert.deepEqual(
    peek.limits.map(({ remaining }) => remaining),
    [90],
  );
  const beyond = await limiter.peek({ policy: "api", key: "k", cost: 91 });
  assert.deepEqual([beyond.allowed, beyond.remaining], [false, 90]);
  const never = await limiter.peek({ policy: "api", key: "k", cost: 101 });
  assert.equal(never.retryAfterMs, null);
  assert.deepEqual(
    store.calls.filter((call) => call !== "lease"),
    ["decide", "peek", "peek", "peek"],
  );
  await close();
});

test("several limits: granted units are in all of them, and the decision names the binding one", async () => {
  const limits = [
    fixedWindow({ limit: 50, window: "1h", name: "hour" }),
    tokenBucket({ capacity: 8, refill: "1/s", name: "burst" }),
  ];
  const { check, allowed, timer, close } = createHybridNodes(limits);
  assert.equal((await check("k")).limitName, "burst");
  assert.equal(await allowed(20), 7);
  const denied = await check("k");
  assert.deepEqual([denied.limitName, denied.limit, denied.remaining], ["burst", 8, 0]);
  let total = 8;
  for (let second = 0; second < 90; second += 1) {
    await timer.advanceMs(1_000);
    total += await allowed(3);
  }
  assert.equal(total, 50);
  assert.equal((await check("k")).limitName, "hour");
  await close();
});

test("a shadow policy allows everything, and reports its denials", async () => {
  const { check, close, left } = createHybridNodes([HOUR], { shadow: true });
  let beyond = 0;
  for (let time = 0; time < 130; time += 1) {
    const decision = await check("k");
    assert.deepEqual([decision.allowed, decision.retryAfterMs], [true, 0]);
    if (decision.shadow) beyond += 1;
  }
  assert.equal(beyond, 30);
  const never = await check("k", 101);
  assert.deepEqual([never.allowed, never.shadow], [true, true]);
  await close();
  assert.equal(await left(), 0);
});

test("nearLimit considers the units in the store and in the lease", async () => {
  const { check, close } = createHybridNodes([HOUR], { nearLimit: "90%" });
  for (let time = 1; time <= 100; time += 1) {
    assert.equal((await check("k")).nearLimit, time >= 90, `${time}`);
  }
  await close();
});

test("a clock that is stepped by an hour causes neither a flood nor a lockout", async () => {
  for (const [stepMs, asList] of [
    [3_600_000, false],
    [-3_600_000, false],
    [3_600_000, true],
    [-3_600_000, true],
  ] as const) {
    const { check, clock, timer, allowed, close } = createHybridNodes([BUCKET], {}, { asList });
    await check("k", 500);
    clock.advanceMs(stepMs);
    const count = await allowed(1_200);
    // A unit returns every 10 ms meanwhile, and a question takes 5 ms. A bucket frees nothing when it is stepped back.
    if (stepMs > 0) assert.ok(count >= 998 && count <= 1_010, `${count}`);
    else assert.ok(count <= 502, `${count}`);
    const denied = await check("k");
    assert.ok(denied.retryAfterMs! <= 200, `${denied.retryAfterMs}`);
    await timer.advanceMs(1_000);
    assert.ok((await allowed(100)) >= 90);
    await close();
    assert.equal(timer.size, 0);
  }
});

test("if windows are shorter than the round trip, each waiting check is answered once", async () => {
  const { check, store, timer, close } = createHybridNodes([
    fixedWindow({ limit: 5, window: "2ms" }),
  ]);
  for (let round = 0; round < 20; round += 1) {
    store.set("hung");
    const answer = check("k");
    await timer.advanceMs(9);
    store.thaw();
    store.set("up");
    await timer.advanceMs(9);
    assert.equal((await answer).allowed, true);
  }
  await close();
});

test("an exhausted key that retries every 1.5 s is denied from memory", async () => {
  const { limiter, check, timer, close } = createHybridNodes([
    tokenBucket({ capacity: 1, refill: "1/h" }),
  ]);
  await check("k");
  await check("k");
  for (let retry = 0; retry < 5; retry += 1) {
    for (let step = 0; step < 30; step += 1) await timer.advanceMs(50);
    assert.equal(limiter.checkNow({ policy: "api", key: "k" })?.allowed, false);
  }
  await close();
});

test("if a store throws at once, the check rejects and the limiter still closes", async (t) => {
  const { limiter, store, close } = createHybridNodes();
  t.mock.method(store, "run", () => assert.fail("a bug of the store"));
  await assert.rejects(limiter.check({ policy: "api", key: "k" }), /a bug of the store/);
  await close();
});

test("retryAfterMs holds if the caller keeps retrying while its few held units expire", async () => {
  const { check, timer, close } = createHybridNodes([
    tokenBucket({ capacity: 3, refill: "1/10s" }),
  ]);
  await check("k", 2);
  const { retryAfterMs } = await check("k", 2);
  let isAllowed = false;
  for (let ms = 0; ms < retryAfterMs! && !isAllowed; ms += 1_000) {
    for (let step = 0; step < 20; step += 1) await timer.advanceMs(50);
    isAllowed = (await check("k", 2)).allowed;
  }
  assert.ok(isAllowed, `still denied after ${retryAfterMs} ms`);
  await close();
});

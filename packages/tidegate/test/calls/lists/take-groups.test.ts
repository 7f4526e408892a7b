// A list of requests is split into groups, one for each store and Cluster slot, which cannot be decided atomically. The
// group with the smallest limit is asked first. If a group denies or fails, the units taken from the others are given
// back.
//
// In the test store, the first letter of a key is its slot. `store.endings` scripts its next calls: "ok" succeeds,
// "lost" fails without effect, and "late" takes effect and then fails. The usual limits have 5 units, and the usual
// requests cost 2, so 3 remaining units mean "charged once", and 5 "not charged".

import assert from "node:assert/strict";
import { type CheckRequest, fixedWindow, type Limit, slidingLog, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

/** The store's own fault. No failure policy covers it. */
const BROKEN = "broken";

const perHour = (limit: number) => [fixedWindow({ limit, window: "1h" })];

/** Creates a limiter with the usual policies, and one more for each entry of `limits`. `drain` takes all 5 units. */
function setUp(limits: Record<string, Limit[]> = {}, settings: { idTtl?: string } = {}) {
  const clock = createManualClock();
  const store = createSharedStore(clock, { slots: true, fail: () => new Error(BROKEN) });
  const policies = {
    node: { limits: perHour(5), coordination: "local" as const },
    api: { limits: perHour(5) },
    log: { limits: [slidingLog({ limit: 5, window: "1h" })] },
    bucket: { limits: [tokenBucket({ capacity: 5, refill: "5/h" })] },
    ...Object.fromEntries(
      Object.entries(limits).map(([name, list]) => [name, { limits: list, ...settings }]),
    ),
  };
  const fixture = createTestLimiter(policies, { clock, store: wrapStore(store) });
  const left = async (policy: string, key: string) => {
    return (await fixture.limiter.peek({ policy, key, cost: 0 })).remaining;
  };
  const drain = (policy: string, key: string) => fixture.limiter.check({ policy, key, cost: 5 });
  const remainingOf = (...requests: CheckRequest[]) => {
    return Promise.all(requests.map(({ policy, key }) => left(policy!, key)));
  };
  return { ...fixture, store, remainingOf, drain };
}

/** Holds back the store's work on one key, until the returned function is called. */
function delayKey(store: ReturnType<typeof setUp>["store"], delayedKey: string) {
  const gate = Promise.withResolvers<void>();
  const originalRun = store.run.bind(store);
  store.run = async (work) => {
    const { key } = "parts" in work ? work.parts[0]! : work.part;
    if (key === delayedKey) await gate.promise;
    return originalRun(work);
  };
  return () => gate.resolve();
}

const onNode = { policy: "node", key: "n", cost: 2 };
const inSlotA = { policy: "api", key: "a", cost: 2 };
const inSlotB = { policy: "api", key: "b", cost: 2 };
const inSlotC = { policy: "log", key: "c", cost: 2 };

// Denials

test("limits of this node and of the store are decided together", async () => {
  const { limiter, remainingOf, drain, store } = setUp();
  const requests = [onNode, inSlotA, inSlotB, inSlotC];

  const first = await limiter.check(requests);
  assert.partialDeepStrictEqual(first, { allowed: true, remaining: 3 });
  assert.deepEqual(await remainingOf(...requests), [3, 3, 3, 3]);
  assert.equal(store.works.length, 3, "a piece of work for each slot");

  await drain("api", "b2");
  const denied = await limiter.check([onNode, inSlotA, { ...inSlotB, key: "b2" }, inSlotC]);
  assert.partialDeepStrictEqual(denied, { allowed: false, key: "b2", source: "store" });
  assert.deepEqual(await remainingOf(...requests), [3, 3, 3, 3], "all is given back");

  await drain("node", "n2");
  const local = await limiter.check([inSlotA, { ...onNode, key: "n2" }]);
  assert.partialDeepStrictEqual(local, { allowed: false, policy: "node", source: "local" });
  assert.deepEqual(await remainingOf(inSlotA), [3]);
});

test("if the group with the smallest enforced limit denies or fails, no other is asked", async () => {
  const soft = [fixedWindow({ limit: 1, window: "1h", soft: true })];
  for (const call of ["check", "reserve"] as const) {
    const { limiter, drain, store } = setUp({ all: perHour(100), one: perHour(1), soft });
    limiter.setPolicy("trial", { limits: perHour(1), shadow: true });
    // None of these may go first: a larger limit, a soft one, a shadow policy, and a cost of 0.
    const others = [
      { policy: "all", key: "b" },
      { policy: "soft", key: "c" },
      { policy: "trial", key: "d" },
      { policy: "one", key: "e", cost: 0 },
    ];

    store.endings.push("lost");
    await assert.rejects(limiter[call]([...others, inSlotA]), { message: BROKEN });

    await drain("api", "a");
    const { parts } = await limiter[call]([...others, inSlotA]);
    assert.deepEqual(
      parts!.map((part) => part?.allowed),
      [...others.map(() => undefined), false],
    );
    assert.equal(store.works.length, 2);
  }
});

test("if several later groups deny, the decision is the one with the longest wait", async () => {
  const { limiter, clock, drain } = setUp({ day: [fixedWindow({ limit: 5, window: "1d" })] });
  clock.advanceMs(60_000);
  await drain("day", "a");
  await drain("api", "b");

  const denied = await limiter.check([inSlotC, inSlotB, { policy: "day", key: "a" }]);
  assert.partialDeepStrictEqual(denied, { policy: "day", retryAfterMs: 86_400_000 - 60_000 });

  const impossible = await limiter.check([
    inSlotC,
    { policy: "day", key: "a" },
    { ...inSlotB, cost: 6 },
  ]);
  assert.equal(impossible.retryAfterMs, null);
});

test("units that have returned by themselves are not refunded again", async () => {
  const { limiter, clock, remainingOf, drain, store } = setUp();
  const bucket = { policy: "bucket", key: "a", cost: 5 };
  // The other slot responds so late that the bucket has refilled, and another caller has drained it.
  const resume = delayKey(store, "b");

  const call = limiter.check([bucket, inSlotB]);
  clock.advanceMs(3_600_000);
  assert.equal((await limiter.check(bucket)).allowed, true);
  await drain("api", "b");
  resume();

  assert.equal((await call).allowed, false);
  assert.deepEqual(await remainingOf(bucket), [0]);
});

test("returned units are recorded for longer than an id", async () => {
  const { limiter, clock, remainingOf, drain, store } = setUp(
    { quick: [tokenBucket({ capacity: 5, refill: "5/s" })] },
    { idTtl: "1ms" },
  );
  const quick = { policy: "quick", key: "a", cost: 5 };
  // After this refund, units return earlier than their receipts claim.
  await limiter.settle(await limiter.reserve(quick, { ttl: "1ms" }), 0);
  const resume = delayKey(store, "b");

  const call = limiter.check([quick, { policy: "quick", key: "b" }], { id: "order-16" });
  clock.advanceMs(1_500);
  assert.equal((await limiter.check(quick)).allowed, true, "it has come back");
  await drain("quick", "b");
  resume();

  assert.equal((await call).allowed, false);
  assert.deepEqual(await remainingOf(quick), [0]);
});

// Failures

test("if one group fails, the units of the others are refunded, and the call fails", async () => {
  for (const ending of ["lost", "late"] as const) {
    const { limiter, remainingOf, store, told: reported } = setUp();
    store.endings.push("ok", ending);

    await assert.rejects(limiter.check([onNode, inSlotA, inSlotB]), { message: BROKEN });
    // A late take has charged slot B, but the limiter cannot know that, and so does not refund it.
    const expected = ending === "lost" ? 5 : 3;
    assert.deepEqual(
      await remainingOf(onNode, inSlotA, inSlotB),
      [5, 5, expected],
      `never more than was taken`,
    );
    assert.equal(reported.length, 0);
  }
});

test("if the refund fails too, the units stay taken", async () => {
  const { limiter, remainingOf, store } = setUp();
  // The take in slot A succeeds. The take in slot B fails, and so does the refund to A.
  store.endings.push("ok", "lost", "lost");
  await assert.rejects(limiter.check([inSlotA, inSlotB]), { message: BROKEN });
  assert.deepEqual(await remainingOf(inSlotA, inSlotB), [3, 5]);
});

// Calls that are repeated under an id

test("a failed call can be repeated under its id, and is charged once", async () => {
  for (const ending of ["lost", "late"] as const) {
    const { limiter, remainingOf, store } = setUp();
    const options = { id: "order-7" };
    store.endings.push("ok", ending);
    await assert.rejects(limiter.check([onNode, inSlotA, inSlotB], options), { message: BROKEN });

    for (let time = 0; time < 3; time += 1) {
      const again = await limiter.check([onNode, inSlotA, inSlotB], options);
      assert.partialDeepStrictEqual(again, { allowed: true, remaining: 3 });
    }
    assert.deepEqual(await remainingOf(onNode, inSlotA, inSlotB), [3, 3, 3], ending);
  }
});

test("a denial is repeated under its id, and its refund happens once", async () => {
  const { limiter, remainingOf, drain } = setUp();
  await drain("api", "b");
  const options = { id: "order-8" };
  assert.equal((await limiter.check([inSlotA, inSlotB], options)).allowed, false);

  await limiter.check({ ...inSlotA, cost: 4 });
  await limiter.reset(inSlotB);

  for (let time = 0; time < 3; time += 1) {
    const again = await limiter.check([inSlotA, inSlotB], options);
    assert.partialDeepStrictEqual(again, { allowed: false, key: "b" });
  }
  assert.deepEqual(await remainingOf(inSlotA, inSlotB), [1, 5]);
});

test("a repeated denial is the same, however short its wait", async () => {
  const { limiter, drain, remainingOf } = setUp({
    fine: [tokenBucket({ capacity: 5, refill: "1000/s" })],
  });
  const fine = { policy: "fine", key: "b" };
  await drain("fine", "b");
  const options = { id: "order-17" };

  const first = await limiter.check([inSlotA, fine, inSlotC], options);
  assert.partialDeepStrictEqual(first, { allowed: false, key: "b", retryAfterMs: 1 });
  assert.deepEqual(await limiter.check([inSlotC, fine, inSlotA], options), first);
  assert.deepEqual(await remainingOf(inSlotA, inSlotC), [5, 5]);
});

test("a denial of a repeated call refunds the units of the first call", async () => {
  const { limiter, remainingOf, drain, store } = setUp();
  const options = { id: "order-9" };
  store.endings.push("ok", "lost");
  await assert.rejects(limiter.check([inSlotA, inSlotB], options));
  assert.deepEqual(await remainingOf(inSlotA, inSlotB), [3, 5], "kept for the repetition");

  await drain("api", "b");
  assert.equal((await limiter.check([inSlotA, inSlotB], options)).allowed, false);
  assert.deepEqual(await remainingOf(inSlotA), [5]);
});

test("trap 28: a refunded id stays denied until the time to retry, and is then decided anew", async () => {
  const { limiter, clock, remainingOf, drain, store } = setUp({
    shut: [fixedWindow({ limit: 5, window: "1h" })],
  });
  // A denial by `onStoreFailure` is not stored under the id. To imitate that, slot B records its own under another.
  await drain("shut", "b");
  const originalRun = store.run.bind(store);
  store.run = async (work) => {
    const isForSlotB = work.kind === "take" && work.parts[0]!.key === "b";
    return originalRun(isForSlotB ? { ...work, record: { id: "unheard of", ttlUs: 1 } } : work);
  };

  const options = { id: "order-14" };
  const requests = [inSlotA, { policy: "log", key: "a", cost: 1 }, { policy: "shut", key: "b" }];
  assert.equal((await limiter.check(requests, options)).allowed, false);
  assert.deepEqual(await remainingOf(...requests), [5, 5, 0], "all is given back");

  store.run = originalRun;
  await limiter.reset({ policy: "shut", key: "b" });
  clock.advanceMs(1_000);
  // The refunded id stays denied for 10 s, of which one has passed.
  const again = await limiter.check(requests, options);
  assert.partialDeepStrictEqual(again, { allowed: false, key: "a", retryAfterMs: 9_000 });
  assert.deepEqual(
    await remainingOf(...requests),
    [5, 5, 5],
    "nothing is had without being charged",
  );

  clock.advanceMs(9_000);
  for (let time = 0; time < 2; time += 1) {
    assert.equal((await limiter.check(requests, options)).allowed, true);
    assert.deepEqual(await remainingOf(...requests), [3, 4, 4]);
  }
});

// Ids that are reused for another request

test("if one group rejects the id as reused, the units of the others are refunded", async () => {
  const { limiter, remainingOf, drain, told: reported } = setUp();
  const options = { id: "order-10" };
  const rejected = { code: "INVALID_REQUEST", field: "id" };

  for (const earlier of [{ ...inSlotB, cost: 1 }, inSlotB]) {
    await limiter.check(earlier, options);
    const [left] = await remainingOf(earlier);
    const before = reported.length;
    for (let time = 0; time < 3; time += 1) {
      await assert.rejects(limiter.check([onNode, inSlotA, inSlotB, inSlotC], options), rejected);
      assert.deepEqual(
        await remainingOf(onNode, inSlotA, inSlotB, inSlotC),
        [5, 5, left, 5],
        "also where the cost is the same",
      );
    }
    assert.equal(reported.length, before);

    await drain("log", "c2");
    await assert.rejects(
      limiter.check([inSlotA, inSlotB, { ...inSlotC, key: "c2" }], options),
      rejected,
    );
    assert.deepEqual(await remainingOf(inSlotA), [5], "also beside a denial");
    await limiter.reset(inSlotB);
    // The next round needs an unused id.
    options.id += "+";
  }
});

test("a reused id is reported before an unavailable group", async () => {
  for (const ending of ["lost", "late"] as const) {
    const { limiter, remainingOf, store } = setUp();
    const options = { id: "order-11" };
    await limiter.check({ ...inSlotC, cost: 1 }, options);
    store.endings.push(ending);

    await assert.rejects(limiter.check([inSlotA, inSlotB, inSlotC], options), {
      code: "INVALID_REQUEST",
    });
    assert.deepEqual(await remainingOf(inSlotA, inSlotB, inSlotC), [
      ending === "lost" ? 5 : 3,
      5,
      4,
    ]);
  }
});

test("an id for several groups covers all of them together", async () => {
  const rejected = { code: "INVALID_REQUEST", field: "id" };
  const options = { id: "order-12" };
  const { limiter, remainingOf } = setUp();
  await limiter.check([onNode, inSlotA, inSlotB], options);
  assert.equal((await limiter.check([inSlotB, inSlotA, onNode], options)).allowed, true);

  for (const others of [
    [onNode, inSlotA],
    [onNode, inSlotA, inSlotC],
    [onNode, inSlotA, inSlotB, inSlotC],
    [onNode, inSlotA, { ...inSlotB, cost: 1 }],
  ]) {
    await assert.rejects(limiter.check(others, options), rejected, JSON.stringify(others));
  }
  for (const part of [onNode, inSlotA, inSlotB]) {
    await assert.rejects(limiter.check(part, options), rejected);
    await assert.rejects(limiter.reserve(part, options), rejected);
  }
  assert.deepEqual(await remainingOf(onNode, inSlotA, inSlotB, inSlotC), [3, 3, 3, 5]);

  assert.equal(
    (await limiter.settle({ requests: [inSlotB, onNode, inSlotA], ...options }, 0)).settled,
    true,
  );
  assert.deepEqual(await remainingOf(onNode, inSlotA, inSlotB), [5, 5, 5]);
});

test("an id whose units were refunded cannot be reused without a charge", async () => {
  const { limiter, remainingOf, drain } = setUp();
  const options = { id: "order-13" };
  await drain("api", "b");
  assert.equal((await limiter.check([inSlotA, inSlotB], options)).allowed, false);

  await assert.rejects(limiter.check(inSlotA, options), { code: "INVALID_REQUEST" });
  assert.deepEqual(await remainingOf(inSlotA), [5]);
});

test("no caller's id can collide with the ids of refunds", async () => {
  // Ids that resemble one which the limiter might derive from "1" for its refund.
  for (const id of ["1", "1\0back", "back", `${"back".padEnd(127)}1`, "back".padEnd(128)]) {
    const { limiter, remainingOf, drain } = setUp();
    await drain("api", "b");
    await limiter.refund(inSlotA, { id });

    const call = limiter.check([inSlotA, inSlotB], { id: "1" });

    if (id === "1") await assert.rejects(call, { field: "id" }, "it names a refund already");
    else assert.equal((await call).allowed, false);
    assert.deepEqual(await remainingOf(inSlotA), [5], JSON.stringify(id));
  }
});

test("a settled record does not stop the extension of another one with its id, as in Redis", async () => {
  const { limiter, clock } = setUp();
  const open = await limiter.reserve(inSlotA, { id: "x", ttl: "10s" });
  await limiter.settle(await limiter.reserve({ ...inSlotA, key: "a2" }, { id: "x" }));

  clock.advanceMs(8_000);
  // The call reports the settled record, but extends the open one, which so outlives its 10 s.
  assert.equal(
    await limiter.extend({ id: "x", requests: [{ ...inSlotA, key: "a2" }, inSlotA] }),
    false,
  );

  clock.advanceMs(8_000);
  assert.equal((await limiter.settle(open)).settled, true);
});

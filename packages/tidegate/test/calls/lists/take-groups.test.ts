// A list over several stores and Cluster slots: if one group denies or fails, the units taken from the others are
// given back.

import assert from "node:assert/strict";
import { type CheckRequest, fixedWindow, type Limit, slidingLog, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

/** The store's own fault. No failure policy covers it. */
const BROKEN = "broken";

const hour = (limit: number) => [fixedWindow({ limit, window: "1h" })];

/** Policies of this node, and of a store of three slots: keys of "a...", "b..." and "c...". */
function create(limits: Record<string, Limit[]> = {}, settings: { idTtl?: string } = {}) {
  const clock = createManualClock();
  const store = createSharedStore(clock, { slots: true, fail: () => new Error(BROKEN) });
  const policies = {
    node: { limits: hour(5), coordination: "local" as const },
    api: { limits: hour(5) },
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
  const lefts = (...requests: CheckRequest[]) => {
    return Promise.all(requests.map(({ policy, key }) => left(policy!, key)));
  };
  return { ...fixture, store, lefts, drain };
}

/** Holds back the store's work on one key, until the returned function is called. */
function delayKey(store: ReturnType<typeof create>["store"], delayedKey: string) {
  const gate = Promise.withResolvers<void>();
  const run = store.run.bind(store);
  store.run = async (work) => {
    const { key } = "parts" in work ? work.parts[0]! : work.part;
    if (key === delayedKey) await gate.promise;
    return run(work);
  };
  return () => gate.resolve();
}

const node = { policy: "node", key: "n", cost: 2 };
const a = { policy: "api", key: "a", cost: 2 };
const b = { policy: "api", key: "b", cost: 2 };
const c = { policy: "log", key: "c", cost: 2 };

test("limits of this node and of the store are decided together", async () => {
  const { limiter, lefts, drain, store } = create();
  const requests = [node, a, b, c];

  const first = await limiter.check(requests);
  assert.partialDeepStrictEqual(first, { allowed: true, remaining: 3 });
  assert.deepEqual(await lefts(...requests), [3, 3, 3, 3]);
  assert.equal(store.works.length, 3, "a piece of work for each slot");

  await drain("api", "b2");
  const denied = await limiter.check([node, a, { ...b, key: "b2" }, c]);
  assert.partialDeepStrictEqual(denied, { allowed: false, key: "b2", source: "store" });
  assert.deepEqual(await lefts(...requests), [3, 3, 3, 3], "all is given back");

  await drain("node", "n2");
  const local = await limiter.check([a, { ...node, key: "n2" }]);
  assert.partialDeepStrictEqual(local, { allowed: false, policy: "node", source: "local" });
  assert.deepEqual(await lefts(a), [3]);
});

test("if the group with the smallest enforced limit denies or fails, no other is asked", async () => {
  const soft = [fixedWindow({ limit: 1, window: "1h", soft: true })];
  for (const call of ["check", "reserve"] as const) {
    const { limiter, drain, store } = create({ all: hour(100), one: hour(1), soft });
    limiter.setPolicy("trial", { limits: hour(1), shadow: true });
    const others = [
      { policy: "all", key: "b" },
      { policy: "soft", key: "c" },
      { policy: "trial", key: "d" },
      { policy: "one", key: "e", cost: 0 },
    ];

    store.endings.push("lost");
    await assert.rejects(limiter[call]([...others, a]), { message: BROKEN });

    await drain("api", "a");
    const { parts } = await limiter[call]([...others, a]);
    assert.deepEqual(
      parts!.map((part) => part?.allowed),
      [...others.map(() => undefined), false],
    );
    assert.equal(store.works.length, 2);
  }
});

test("if several later groups deny, the decision is the one with the longest wait", async () => {
  const { limiter, clock, drain } = create({ day: [fixedWindow({ limit: 5, window: "1d" })] });
  clock.advanceMs(60_000);
  await drain("day", "a");
  await drain("api", "b");

  const denied = await limiter.check([c, b, { policy: "day", key: "a" }]);
  assert.partialDeepStrictEqual(denied, { policy: "day", retryAfterMs: 86_400_000 - 60_000 });

  const never = await limiter.check([c, { policy: "day", key: "a" }, { ...b, cost: 6 }]);
  assert.equal(never.retryAfterMs, null);
});

test("units that have returned by themselves are not refunded again", async () => {
  const { limiter, clock, lefts, drain, store } = create();
  const bucket = { policy: "bucket", key: "a", cost: 5 };
  // The other slot responds so late that the bucket has refilled, and another caller has drained it.
  const resume = delayKey(store, "b");

  const call = limiter.check([bucket, b]);
  clock.advanceMs(3_600_000);
  assert.equal((await limiter.check(bucket)).allowed, true);
  await drain("api", "b");
  resume();

  assert.equal((await call).allowed, false);
  assert.deepEqual(await lefts(bucket), [0]);
});

test("returned units are recorded for longer than an id", async () => {
  const { limiter, clock, lefts, drain, store } = create(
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
  assert.deepEqual(await lefts(quick), [0]);
});

test("if one group fails, the units of the others are refunded, and the call fails", async () => {
  for (const ending of ["lost", "late"] as const) {
    const { limiter, lefts, store, told } = create();
    store.endings.push("ok", ending);

    await assert.rejects(limiter.check([node, a, b]), { message: BROKEN });
    const expected = ending === "lost" ? 5 : 3;
    assert.deepEqual(await lefts(node, a, b), [5, 5, expected], `never more than was taken`);
    assert.equal(told.length, 0);
  }
});

test("if the refund fails too, the units stay taken", async () => {
  const { limiter, lefts, store } = create();
  store.endings.push("ok", "lost", "lost");
  await assert.rejects(limiter.check([a, b]), { message: BROKEN });
  assert.deepEqual(await lefts(a, b), [3, 5]);
});

test("a failed call can be repeated under its id, and is charged once", async () => {
  for (const ending of ["lost", "late"] as const) {
    const { limiter, lefts, store } = create();
    const options = { id: "order-7" };
    store.endings.push("ok", ending);
    await assert.rejects(limiter.check([node, a, b], options), { message: BROKEN });

    for (let time = 0; time < 3; time += 1) {
      const again = await limiter.check([node, a, b], options);
      assert.partialDeepStrictEqual(again, { allowed: true, remaining: 3 });
    }
    assert.deepEqual(await lefts(node, a, b), [3, 3, 3], ending);
  }
});

test("a denial is repeated under its id, and its refund happens once", async () => {
  const { limiter, lefts, drain } = create();
  await drain("api", "b");
  const options = { id: "order-8" };
  assert.equal((await limiter.check([a, b], options)).allowed, false);

  await limiter.check({ ...a, cost: 4 });
  await limiter.reset(b);

  for (let time = 0; time < 3; time += 1) {
    const again = await limiter.check([a, b], options);
    assert.partialDeepStrictEqual(again, { allowed: false, key: "b" });
  }
  assert.deepEqual(await lefts(a, b), [1, 5]);
});

test("a repeated denial is the same, however short its wait", async () => {
  const { limiter, drain, lefts } = create({
    fine: [tokenBucket({ capacity: 5, refill: "1000/s" })],
  });
  const fine = { policy: "fine", key: "b" };
  await drain("fine", "b");
  const options = { id: "order-17" };

  const first = await limiter.check([a, fine, c], options);
  assert.partialDeepStrictEqual(first, { allowed: false, key: "b", retryAfterMs: 1 });
  assert.deepEqual(await limiter.check([c, fine, a], options), first);
  assert.deepEqual(await lefts(a, c), [5, 5]);
});

test("a denial of a repeated call refunds the units of the first call", async () => {
  const { limiter, lefts, drain, store } = create();
  const options = { id: "order-9" };
  store.endings.push("ok", "lost");
  await assert.rejects(limiter.check([a, b], options));
  assert.deepEqual(await lefts(a, b), [3, 5], "kept for the repetition");

  await drain("api", "b");
  assert.equal((await limiter.check([a, b], options)).allowed, false);
  assert.deepEqual(await lefts(a), [5]);
});

test("trap 28: a refunded id stays denied until the time to retry, and is then decided anew", async () => {
  const { limiter, clock, lefts, drain, store } = create({
    shut: [fixedWindow({ limit: 5, window: "1h" })],
  });
  // Like a denial by the policy's `onStoreFailure`: it is not stored under the id.
  await drain("shut", "b");
  const run = store.run.bind(store);
  store.run = async (work) => {
    const isOther = work.kind === "take" && work.parts[0]!.key === "b";
    return run(isOther ? { ...work, record: { id: "unheard of", ttlUs: 1 } } : work);
  };

  const options = { id: "order-14" };
  const requests = [a, { policy: "log", key: "a", cost: 1 }, { policy: "shut", key: "b" }];
  assert.equal((await limiter.check(requests, options)).allowed, false);
  assert.deepEqual(await lefts(...requests), [5, 5, 0], "all is given back");

  store.run = run;
  await limiter.reset({ policy: "shut", key: "b" });
  clock.advanceMs(1_000);
  const again = await limiter.check(requests, options);
  assert.partialDeepStrictEqual(again, { allowed: false, key: "a", retryAfterMs: 9_000 });
  assert.deepEqual(await lefts(...requests), [5, 5, 5], "nothing is had without being charged");

  clock.advanceMs(9_000);
  for (let time = 0; time < 2; time += 1) {
    assert.equal((await limiter.check(requests, options)).allowed, true);
    assert.deepEqual(await lefts(...requests), [3, 4, 4]);
  }
});

test("if one group rejects the id as reused, the units of the others are refunded", async () => {
  const { limiter, lefts, drain, told } = create();
  const options = { id: "order-10" };
  const rejected = { code: "INVALID_REQUEST", field: "id" };

  for (const earlier of [{ ...b, cost: 1 }, b]) {
    await limiter.check(earlier, options);
    const [left] = await lefts(earlier);
    const before = told.length;
    for (let time = 0; time < 3; time += 1) {
      await assert.rejects(limiter.check([node, a, b, c], options), rejected);
      assert.deepEqual(
        await lefts(node, a, b, c),
        [5, 5, left, 5],
        "also where the cost is the same",
      );
    }
    assert.equal(told.length, before);

    await drain("log", "c2");
    await assert.rejects(limiter.check([a, b, { ...c, key: "c2" }], options), rejected);
    assert.deepEqual(await lefts(a), [5], "also beside a denial");
    await limiter.reset(b);
    options.id += "+";
  }
});

test("a reused id is reported before an unavailable group", async () => {
  for (const ending of ["lost", "late"] as const) {
    const { limiter, lefts, store } = create();
    const options = { id: "order-11" };
    await limiter.check({ ...c, cost: 1 }, options);
    store.endings.push(ending);

    await assert.rejects(limiter.check([a, b, c], options), { code: "INVALID_REQUEST" });
    assert.deepEqual(await lefts(a, b, c), [ending === "lost" ? 5 : 3, 5, 4]);
  }
});

test("an id for several groups covers all of them together", async () => {
  const rejected = { code: "INVALID_REQUEST", field: "id" };
  const options = { id: "order-12" };
  const { limiter, lefts } = create();
  await limiter.check([node, a, b], options);
  assert.equal((await limiter.check([b, a, node], options)).allowed, true);

  for (const others of [
    [node, a],
    [node, a, c],
    [node, a, b, c],
    [node, a, { ...b, cost: 1 }],
  ]) {
    await assert.rejects(limiter.check(others, options), rejected, JSON.stringify(others));
  }
  for (const part of [node, a, b]) {
    await assert.rejects(limiter.check(part, options), rejected);
    await assert.rejects(limiter.reserve(part, options), rejected);
  }
  assert.deepEqual(await lefts(node, a, b, c), [3, 3, 3, 5]);

  assert.equal((await limiter.settle({ requests: [b, node, a], ...options }, 0)).settled, true);
  assert.deepEqual(await lefts(node, a, b), [5, 5, 5]);
});

test("an id whose units were refunded cannot be reused without a charge", async () => {
  const { limiter, lefts, drain } = create();
  const options = { id: "order-13" };
  await drain("api", "b");
  assert.equal((await limiter.check([a, b], options)).allowed, false);

  await assert.rejects(limiter.check(a, options), { code: "INVALID_REQUEST" });
  assert.deepEqual(await lefts(a), [5]);
});

test("no caller's id can collide with the ids of refunds", async () => {
  for (const id of ["1", "1\0back", "back", `${"back".padEnd(127)}1`, "back".padEnd(128)]) {
    const { limiter, lefts, drain } = create();
    await drain("api", "b");
    await limiter.refund(a, { id });

    const call = limiter.check([a, b], { id: "1" });

    if (id === "1") await assert.rejects(call, { field: "id" }, "it names a refund already");
    else assert.equal((await call).allowed, false);
    assert.deepEqual(await lefts(a), [5], JSON.stringify(id));
  }
});

test("a settled record does not stop the extension of another one with its id, as in Redis", async () => {
  const { limiter, clock } = create();
  const open = await limiter.reserve(a, { id: "x", ttl: "10s" });
  await limiter.settle(await limiter.reserve({ ...a, key: "a2" }, { id: "x" }));

  clock.advanceMs(8_000);
  assert.equal(await limiter.extend({ id: "x", requests: [{ ...a, key: "a2" }, a] }), false);

  clock.advanceMs(8_000);
  assert.equal((await limiter.settle(open)).settled, true);
});

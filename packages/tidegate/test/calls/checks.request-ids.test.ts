// A request id makes a call safe to repeat: the same id gets the same decision, and is charged once. The store
// remembers an id for the `idTtl` of the policy, and rejects its reuse for a different request. Unless a test has its
// own policies, each has room for 10 units, in memory and on a manual clock.

import assert from "node:assert/strict";
import {
  type CheckRequest,
  fixedWindow,
  leakyBucket,
  memoryStore,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";
import { createTestLimiter } from "../support/test-limiter.ts";

const apiKey = { policy: "api", key: "a" };

function setUp(settings: { readonly idTtl?: string } = {}) {
  const clock = createManualClock();
  const store = memoryStore({ clock });
  const limits = [fixedWindow({ limit: 10, window: "1h" })];
  const policies = {
    api: { limits, ...settings },
    web: { limits },
    log: { limits: [slidingLog({ limit: 10, window: "1h" })] },
    bucket: { limits: [tokenBucket({ capacity: 10, refill: "1/h" })] },
    queue: { limits: [leakyBucket({ rate: "1/s", queue: 9 })] },
  };
  const fixture = createTestLimiter(policies, { clock, store });
  const remainingOf = async (request: CheckRequest = apiKey) => {
    return (await fixture.limiter.peek({ ...request, cost: 0 })).remaining;
  };
  return { ...fixture, remainingOf };
}

test("a repeated request gets the same answer and is charged once, for every algorithm", async () => {
  const { limiter, clock, remainingOf } = setUp();
  for (const policy of ["api", "log", "bucket", "queue"]) {
    const request = { policy, key: "a", cost: 3 };
    await limiter.check({ policy, key: "a", cost: 2 });
    const first = await limiter.check(request, { id: "r1" });
    clock.advanceMs(500);
    await limiter.check({ policy, key: "a" });

    for (let time = 0; time < 3; time += 1) {
      assert.deepEqual(await limiter.check(request, { id: "r1" }), first, policy);
    }
    // The queue had 2 units before it. Of the 10 units, 2 + 3 + 1 are taken.
    assert.equal(first.delayMs, policy === "queue" ? 2_000 : 0);
    assert.equal(await remainingOf({ policy, key: "a" }), 4, policy);
  }
});

test("a repeated denial is denied again, even if there is room now", async () => {
  const { limiter, remainingOf } = setUp();
  await limiter.check({ ...apiKey, cost: 9 });
  const request = { ...apiKey, cost: 2 };
  const denied = await limiter.check(request, { id: "r1" });
  assert.equal(denied.allowed, false);

  await limiter.reset(apiKey);

  assert.deepEqual(await limiter.check(request, { id: "r1" }), denied);
  assert.equal(await remainingOf(), 10);
  assert.equal((await limiter.check(request, { id: "r2" })).allowed, true);
});

test("an id belongs to one policy key, and can be any string", async () => {
  const { limiter, remainingOf } = setUp();
  const ids = ["1", "1 ", "\0", "\n", "\ud800", "a".repeat(128), "__proto__", "id:1"];

  for (const id of ids) await limiter.check(apiKey, { id });
  for (const id of ids) await limiter.check(apiKey, { id });
  assert.equal(await remainingOf(), 10 - ids.length);

  // Different policies, keys and ids that are equal when joined.
  for (const [key, id] of [
    ["k", "1:x"],
    ["k:1", "x"],
    ["k1", ":x"],
  ] as const) {
    for (const policy of ["api", "web"]) {
      await limiter.check({ policy, key }, { id });
      assert.equal(await remainingOf({ policy, key }), 9, `${policy}, ${key}, ${id}`);
    }
  }
});

test("an id is remembered for a minute, or for the policy's idTtl", async () => {
  for (const [settings, ms] of [
    [{}, 60_000],
    [{ idTtl: "30m" }, 1_800_000],
    [{ idTtl: "1ms" }, 1],
  ] as const) {
    const { limiter, clock, remainingOf } = setUp(settings);
    await limiter.check(apiKey, { id: "r1" });

    clock.setUs(clock.now() + 1_000 * ms - 1);
    await limiter.check(apiKey, { id: "r1" });
    assert.equal(await remainingOf(), 9, `${ms} ms`);

    clock.setUs(clock.now() + 1);
    await limiter.check(apiKey, { id: "r1" });
    await limiter.check(apiKey, { id: "r1" });
    assert.equal(await remainingOf(), 8, "another request, and from then on remembered again");
  }
});

test("an id that is reused with another cost or other keys is rejected without a charge", async () => {
  const { limiter, remainingOf } = setUp();
  await limiter.check({ ...apiKey, cost: 2 }, { id: "r1" });
  const rejected = {
    code: "INVALID_REQUEST",
    field: "id",
    message:
      'id must be unique to one request, got "r1", which was used before with another cost or other keys',
  };
  const webKey = { policy: "web", key: "b" };

  await assert.rejects(limiter.check({ ...apiKey, cost: 3 }, { id: "r1" }), rejected);
  await assert.rejects(limiter.check({ ...apiKey, cost: 0 }, { id: "r1" }), rejected);
  await assert.rejects(limiter.reserve({ ...apiKey, cost: 3 }, { id: "r1" }), rejected);
  await assert.rejects(limiter.refund({ ...apiKey, cost: 2 }, { id: "r1" }), rejected);
  await assert.rejects(limiter.check([{ ...apiKey, cost: 2 }, webKey], { id: "r1" }), rejected);

  await limiter.check([apiKey, webKey], { id: "r2" });
  await assert.rejects(limiter.check([apiKey, { ...webKey, cost: 2 }], { id: "r2" }), {
    field: "id",
  });
  await assert.rejects(limiter.check([apiKey, { ...webKey, key: "c" }], { id: "r2" }), {
    field: "id",
  });
  await assert.rejects(limiter.check(apiKey, { id: "r2" }), { field: "id" });

  // Only the first use of each id was charged: 2 + 1 units here, and 1 of the other key.
  assert.equal(await remainingOf(apiKey), 7);
  assert.equal(await remainingOf(webKey), 9);
});

test("the same keys in another order are the same request, until all policies have dropped it", async () => {
  const { limiter, clock } = createTestLimiter({
    api: { limits: [fixedWindow({ limit: 10, window: "1h" })], idTtl: "1s" },
    web: { limits: [fixedWindow({ limit: 10, window: "1h" })], idTtl: "5s" },
  });
  const first = apiKey;
  const second = { policy: "api", key: "b", cost: 2 };
  const third = { policy: "web", key: "a" };
  const parts = [first, second, third];
  const remaining = async () => {
    const peeks = parts.map(({ policy, key }) => limiter.peek({ policy, key, cost: 0 }));
    return (await Promise.all(peeks)).map((peeked) => peeked.remaining);
  };

  for (const order of [parts, [third, second, first], [second, third, first]]) {
    assert.equal((await limiter.check(order, { id: "every" })).remaining, 8);
    assert.deepEqual(await remaining(), [9, 8, 9]);
    clock.advanceMs(1_600);
  }

  // 3 × 1,600 ms have passed, so this reaches the longer idTtl of 5 s.
  clock.advanceMs(200);
  await limiter.check([third, second, first], { id: "every" });
  assert.deepEqual(await remaining(), [8, 6, 8], "forgotten after five seconds");
});

test("an invalid id is rejected by name", async () => {
  const { limiter } = setUp();
  for (const id of ["", "x".repeat(129), 5, null, {}] as never[]) {
    const rejected = {
      code: "INVALID_REQUEST",
      field: "id",
      message: /^id must be a string of 1 to 128/,
    };
    await assert.rejects(limiter.check(apiKey, { id }), rejected);
    await assert.rejects(limiter.reserve(apiKey, { id }), rejected);
    await assert.rejects(limiter.refund(apiKey, { id }), rejected);
    await assert.rejects(limiter.settle({ ...apiKey, id }, 1), rejected);
    await assert.rejects(limiter.check([apiKey], { id }), rejected);
    await assert.rejects(limiter.checkEach([{ ...apiKey, id }]), {
      ...rejected,
      field: "requests[0].id",
      message: /./,
    });
  }
});

test("reserve, refund and lists can be repeated under their ids too", async () => {
  const { limiter, remainingOf } = setUp();
  const reserve = () => limiter.reserve({ ...apiKey, cost: 4 }, { id: "reserve" });
  const first = await reserve();
  assert.deepEqual(await reserve(), first);
  assert.equal(await remainingOf(), 6);

  await limiter.settle(first, 1);
  assert.equal((await reserve()).allowed, true, "answered again, charged no more");
  assert.equal(await remainingOf(), 9);

  await limiter.check({ ...apiKey, cost: 4 });
  for (let time = 0; time < 3; time += 1) {
    const refunded = await limiter.refund({ ...apiKey, cost: 1 }, { id: "refund" });
    assert.equal(refunded.remaining, 6);
  }

  const webKey = { policy: "web", key: "b" };
  for (let time = 0; time < 3; time += 1) {
    const decision = await limiter.check([apiKey, webKey], { id: "every" });
    assert.partialDeepStrictEqual(decision, { allowed: true, remaining: 5 });
  }
  assert.equal(await remainingOf(apiKey), 5);
  assert.equal(await remainingOf(webKey), 9);
});

test("batches support ids, and peeks take nothing", async () => {
  const { limiter, remainingOf } = setUp();
  const request = { ...apiKey, cost: 2, id: "r1" };

  const decisions = await limiter.checkEach([request, request, { ...request, id: "r2" }]);
  assert.deepEqual(
    decisions.map(({ remaining }) => remaining),
    [8, 8, 6],
  );

  assert.equal((await limiter.peek({ ...apiKey, cost: 2 })).allowed, true);
  assert.equal((await limiter.peek({ ...apiKey, cost: 9 })).allowed, false);
  assert.equal((await limiter.check({ ...apiKey, cost: 2 }, { id: "r3" })).remaining, 4);
  assert.equal(await remainingOf(), 4);
});

test("if one id in a batch is rejected, the other decisions are still reported", async () => {
  const { limiter, told: reported } = setUp();
  const web = { policy: "web", key: "b" };

  const asked = limiter.checkEach([
    apiKey,
    { ...apiKey, id: "r1" },
    { ...apiKey, cost: 2, id: "r1" },
    web,
  ]);
  await assert.rejects(asked, { code: "INVALID_REQUEST", field: "id" });
  assert.deepEqual(
    reported.map(({ policy, remaining }) => ({ policy, remaining })),
    [
      { policy: "api", remaining: 9 },
      { policy: "api", remaining: 8 },
      { policy: "web", remaining: 9 },
    ],
  );
});

test("after a change of limits, a repeated answer stays the same, with current numbers", async () => {
  const { limiter } = setUp();
  const request = { ...apiKey, cost: 6 };
  const allowed = { id: "r1" };
  const denied = { id: "r2" };
  await limiter.check(request, allowed);
  await limiter.check(request, denied);

  limiter.setPolicy("api", { limits: [fixedWindow({ limit: 100, window: "1h" })] });
  const allowedAgain = await limiter.check(request, allowed);
  assert.partialDeepStrictEqual(allowedAgain, { allowed: true, limit: 100, remaining: 94 });
  const deniedAgain = await limiter.check(request, denied);
  assert.partialDeepStrictEqual(deniedAgain, { allowed: false, limit: 100, remaining: 94 });

  limiter.setPolicy("api", { limits: [fixedWindow({ limit: 3, window: "1h" })] });
  const allowedBeyondLimit = await limiter.check(request, allowed);
  assert.partialDeepStrictEqual(allowedBeyondLimit, {
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
  });
});

test("a repeated answer keeps the flags of shadow policies and soft limits", async () => {
  const limits = [fixedWindow({ limit: 1, window: "1h", soft: true })];
  const hard = [fixedWindow({ limit: 1, window: "1h" })];
  const { limiter } = createTestLimiter({
    soft: { limits },
    shadow: { limits: hard, shadow: true },
  });
  for (const policy of ["soft", "shadow"] as const) {
    const request = { policy, key: "a", cost: 2 };

    const first = await limiter.check(request, { id: "r1" });
    const repeated = await limiter.check(request, { id: "r1" });

    // Each policy is named after its flag.
    assert.partialDeepStrictEqual(first, { allowed: true, [policy]: true });
    assert.deepEqual(repeated, first);
  }
});

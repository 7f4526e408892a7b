// A check can take a list of requests, for several policies and keys. The list is decided as one: either all requests
// get their units, or none does. The decision is that of the request that binds most, with the flags of all. Here all
// policies share one store in memory, on a manual clock.

import assert from "node:assert/strict";
import {
  type CheckRequest,
  concurrency,
  fixedWindow,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../support/test-limiter.ts";

const HOUR_MS = 3_600_000;

const perHour = (limit: number) => [fixedWindow({ limit, window: "1h" })];
const policies = {
  user: { limits: [tokenBucket({ capacity: 5, refill: "5/h" })] },
  organisation: { limits: [slidingLog({ limit: 8, window: "1h" })] },
  endpoint: {
    limits: [slidingWindow({ name: "sliding", limit: 100, window: "1h" }), ...perHour(50)],
  },
  trial: { limits: perHour(2), shadow: true },
  plan: { limits: [fixedWindow({ limit: 3, window: "1h", soft: true })] },
  queue: { limits: [leakyBucket({ rate: "1/s", queue: 3 })] },
  // An allow list and a deny list, and then a deny list in shadow mode.
  lists: {
    limits: perHour(10),
    overrides: [
      { key: "free", unlimited: true },
      { key: "bad", blocked: true },
    ],
  },
  marked: { limits: perHour(10), shadow: true, overrides: [{ key: "bad", blocked: true }] },
  job: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
};

function setUp() {
  const fixture = createTestLimiter(policies);
  const remainingOf = async (policy: string, key: string) => {
    return (await fixture.limiter.peek({ policy, key, cost: 0 })).remaining;
  };
  return { ...fixture, remainingOf };
}

const user = { policy: "user", key: "u" };
const organisation = { policy: "organisation", key: "o" };
const endpoint = { policy: "endpoint", key: "e" };

test("all or nothing: if one request is denied, no units are taken", async () => {
  const { limiter, remainingOf } = setUp();
  const leftOfEach = async () => ({
    user: await remainingOf("user", "u"),
    organisation: await remainingOf("organisation", "o"),
    endpoint: await remainingOf("endpoint", "e"),
  });
  const checkAll = (cost: number) => {
    return limiter.check([{ ...user, cost }, organisation, { ...endpoint, cost: 10 }]);
  };

  const allowed = await checkAll(2);
  assert.partialDeepStrictEqual(allowed, { allowed: true, ...user, remaining: 3 });
  // 5 - 2, 8 - 1, and 50 - 10 of the smaller limit of the endpoint.
  assert.deepEqual(await leftOfEach(), { user: 3, organisation: 7, endpoint: 40 });

  await limiter.check({ ...organisation, cost: 7 });
  for (let time = 0; time < 3; time += 1) {
    const denied = await checkAll(1);
    assert.partialDeepStrictEqual(denied, { allowed: false, ...organisation, limit: 8 });
  }
  assert.deepEqual(await leftOfEach(), { user: 3, organisation: 0, endpoint: 40 });
});

test("the decision is that of the request with the longest wait, in any order", async () => {
  const { limiter, clock } = setUp();
  await limiter.check({ ...user, cost: 5 });
  clock.advanceMs(60_000);
  await limiter.check({ ...organisation, cost: 8 });

  for (const requests of [
    [user, organisation, endpoint],
    [endpoint, organisation, user],
  ]) {
    const denied = await limiter.check(requests);
    assert.partialDeepStrictEqual(denied, { policy: "organisation", retryAfterMs: HOUR_MS });

    clock.advanceMs(denied.retryAfterMs! - 1);
    assert.equal((await limiter.check(requests)).allowed, false);
    clock.advanceMs(1);
    const allowed = await limiter.check(requests);
    assert.equal(allowed.allowed, true, "exactly then");

    // Use up both limits again for the next order.
    await limiter.refund(user);
    await limiter.refund(organisation);
    await limiter.check({ ...organisation, cost: 8 });
  }

  const impossible = await limiter.check([organisation, { ...user, cost: 6 }]);
  assert.partialDeepStrictEqual(
    impossible,
    { policy: "user", retryAfterMs: null },
    "no wait helps",
  );
});

test("requests for the same key are merged, with the sum of their costs", async () => {
  const { limiter, remainingOf } = setUp();
  const twice = await limiter.check([user, organisation, { ...user, cost: 3 }]);
  assert.equal(twice.allowed, true);
  assert.equal(await remainingOf("user", "u"), 1);

  assert.equal((await limiter.check([user, user])).allowed, false, "each would fit alone");
  assert.equal(await remainingOf("user", "u"), 1);
});

test("a merged cost that is too large is rejected", async () => {
  const { limiter } = setUp();
  // A cost must be below 1e15. This one is, but twice it is not.
  const large = { ...user, cost: 6e14 };

  await assert.rejects(limiter.check([large, large]), { field: "requests[1].cost" });
});

test("a key is not merged with another that begins with it and a colon", async () => {
  const { limiter, remainingOf } = setUp();
  const colons: CheckRequest[] = [
    { policy: "user", key: "a:b" },
    { policy: "user", key: "a" },
  ];

  await limiter.check(colons);

  assert.equal(await remainingOf("user", "a:b"), 4);
  assert.equal(await remainingOf("user", "a"), 4);
});

test("requests of 0 units take nothing, and 1 to 256 requests are accepted", async () => {
  const { limiter, remainingOf } = setUp();
  const requests = Array.from({ length: 256 }, (_, index) => ({
    policy: "endpoint",
    key: `e${index}`,
    cost: index % 2,
  }));

  assert.equal((await limiter.check(requests)).allowed, true);
  assert.equal(await remainingOf("endpoint", "e1"), 49);
  assert.equal(await remainingOf("endpoint", "e2"), 50);

  assert.equal((await limiter.check([user])).remaining, 4);
  const zero = await limiter.check([
    { ...user, cost: 0 },
    { ...organisation, cost: 0 },
  ]);
  assert.partialDeepStrictEqual(zero, { allowed: true, remaining: 4 });

  for (const list of [[], [...requests, user], Array.from({ length: 100_000 }, () => user)]) {
    await assert.rejects(limiter.check(list), {
      code: "INVALID_REQUEST",
      field: "requests",
      message: `requests must be a list of 1 to 256 requests, got ${list.length}`,
    });
  }
});

test("an unlimited key is ignored; if all keys are unlimited, the request is allowed", async () => {
  const { limiter, remainingOf } = setUp();
  const free = { policy: "lists", key: "free", cost: 1_000_000 };

  const mixed = await limiter.check([free, user]);
  assert.partialDeepStrictEqual(mixed, { allowed: true, policy: "user", remaining: 4 });

  const alone = await limiter.check([free, free]);
  assert.partialDeepStrictEqual(alone, { allowed: true, limitName: "unlimited" });

  assert.equal((await limiter.check([free, { ...user, cost: 5 }])).allowed, false);
  assert.equal(await remainingOf("user", "u"), 4);
});

test("a blocked key denies everything, unless its policy is a shadow, which is reported", async () => {
  const { limiter, remainingOf, told: reported } = setUp();
  const denied = await limiter.check([user, { policy: "lists", key: "bad" }, organisation]);
  assert.partialDeepStrictEqual(denied, {
    allowed: false,
    policy: "lists",
    limitName: "blocked",
    retryAfterMs: null,
  });
  assert.equal(await remainingOf("user", "u"), 5);
  assert.equal(await remainingOf("organisation", "o"), 8);

  const shadowBlocked = { policy: "marked", key: "bad" };
  const allowed = await limiter.check([user, shadowBlocked]);
  assert.partialDeepStrictEqual(allowed, { allowed: true, shadow: true });
  assert.equal((await limiter.check([shadowBlocked])).shadow, true);
  assert.equal(
    (await limiter.check([{ policy: "lists", key: "free" }, shadowBlocked])).shadow,
    true,
  );
  assert.equal(await remainingOf("user", "u"), 4);
  assert.equal(reported.length, 4, "one decision each");
});

test("a shadow policy denies nothing, and takes nothing if it would deny", async () => {
  const { limiter, remainingOf } = setUp();
  const trial = { policy: "trial", key: "t", cost: 2 };
  assert.equal((await limiter.check([trial, user])).shadow, false);

  const beyond = await limiter.check([trial, user]);
  assert.partialDeepStrictEqual(beyond, { allowed: true, shadow: true });
  assert.equal(await remainingOf("trial", "t"), 0);
  assert.equal(await remainingOf("user", "u"), 3);

  const denied = await limiter.check([
    { policy: "trial", key: "other" },
    { ...user, cost: 4 },
  ]);
  assert.partialDeepStrictEqual(denied, { allowed: false, policy: "user", shadow: false });
  assert.equal(await remainingOf("trial", "other"), 2, "nothing is taken anywhere");
});

test("flags and delay combine those of all requests", async () => {
  const { limiter } = setUp();
  const plan = { policy: "plan", key: "p", cost: 4 };
  const queue = { policy: "queue", key: "q" };

  const overPlan = await limiter.check([plan, { ...queue, cost: 2 }]);
  assert.partialDeepStrictEqual(overPlan, { soft: true, nearLimit: true, delayMs: 0 });

  // The two units before it leave at one a second.
  const behindQueue = await limiter.check([queue, endpoint]);
  assert.partialDeepStrictEqual(behindQueue, { soft: false, delayMs: 2_000 });
});

test("an invalid request is rejected with its index, before any units are taken", async () => {
  const { limiter, remainingOf } = setUp();
  const table: [request: unknown, code: string, field: string, message?: RegExp][] = [
    [{ policy: "user", key: "" }, "INVALID_REQUEST", "requests[1].key"],
    [{ policy: "user", key: "x".repeat(1e6) }, "INVALID_REQUEST", "requests[1].key"],
    [{ ...user, cost: 0.5 }, "INVALID_REQUEST", "requests[1].cost"],
    [{ policy: "users", key: "u" }, "UNKNOWN_POLICY", "requests[1].policy", /did you mean "user"/],
    [null, "INVALID_REQUEST", "requests[1]"],
    [{ ...user, id: "1" }, "INVALID_REQUEST", "requests[1].id", /id must be an option of the call/],
  ];

  for (const [request, code, field, message = /./] of table) {
    const call = limiter.check([user, request as CheckRequest]);
    await assert.rejects(call, { code, field, message });
  }
  await assert.rejects(limiter.check("all" as never), { field: "request" });
  await assert.rejects(limiter.check([user], { id: "" }), { field: "id" });
  await assert.rejects(limiter.check([user], { id: "x".repeat(129) }), { field: "id" });
  assert.equal(await remainingOf("user", "u"), 5);
});

test("a list whose signal is already aborted takes nothing", async () => {
  const { limiter, remainingOf } = setUp();
  const reason = new Error("gone");
  const signal = AbortSignal.abort(reason);

  await assert.rejects(limiter.check([user], { signal }), reason);
  assert.equal(await remainingOf("user", "u"), 5);
});

// A list in one store: several policies and keys decided as one.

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

const hour = (limit: number) => [fixedWindow({ limit, window: "1h" })];
const policies = {
  user: { limits: [tokenBucket({ capacity: 5, refill: "5/h" })] },
  organisation: { limits: [slidingLog({ limit: 8, window: "1h" })] },
  endpoint: { limits: [slidingWindow({ name: "sliding", limit: 100, window: "1h" }), ...hour(50)] },
  trial: { limits: hour(2), shadow: true },
  plan: { limits: [fixedWindow({ limit: 3, window: "1h", soft: true })] },
  queue: { limits: [leakyBucket({ rate: "1/s", queue: 3 })] },
  lists: {
    limits: hour(10),
    overrides: [
      { key: "free", unlimited: true },
      { key: "bad", blocked: true },
    ],
  },
  marked: { limits: hour(10), shadow: true, overrides: [{ key: "bad", blocked: true }] },
  job: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
};

function create() {
  const own = createTestLimiter(policies);
  const left = async (policy: string, key: string) => {
    return (await own.limiter.peek({ policy, key, cost: 0 })).remaining;
  };
  return { ...own, left };
}

const user = { policy: "user", key: "u" };
const organisation = { policy: "organisation", key: "o" };
const endpoint = { policy: "endpoint", key: "e" };

test("all or nothing: if one request is denied, no units are taken", async () => {
  const { limiter, left } = create();
  const lefts = async () => [
    await left("user", "u"),
    await left("organisation", "o"),
    await left("endpoint", "e"),
  ];
  const every = (cost: number) => {
    return limiter.check([{ ...user, cost }, organisation, { ...endpoint, cost: 10 }]);
  };
  const allowed = await every(2);
  assert.equal(allowed.allowed, true);
  assert.deepEqual([allowed.policy, allowed.key, allowed.remaining], ["user", "u", 3]);
  assert.deepEqual(await lefts(), [3, 7, 40]);
  await limiter.check({ ...organisation, cost: 7 });
  for (let time = 0; time < 3; time += 1) {
    const denied = await every(1);
    assert.equal(denied.allowed, false);
    assert.deepEqual([denied.policy, denied.key, denied.limit], ["organisation", "o", 8]);
  }
  assert.deepEqual(await lefts(), [3, 0, 40]);
});

test("the decision is that of the request with the longest wait, in any order", async () => {
  const { limiter, clock } = create();
  await limiter.check({ ...user, cost: 5 });
  clock.advanceMs(60_000);
  await limiter.check({ ...organisation, cost: 8 });
  for (const requests of [
    [user, organisation, endpoint],
    [endpoint, organisation, user],
  ]) {
    const denied = await limiter.check(requests);
    assert.deepEqual([denied.policy, denied.retryAfterMs], ["organisation", 3_600_000]);
    clock.advanceMs(denied.retryAfterMs! - 1);
    assert.equal((await limiter.check(requests)).allowed, false);
    clock.advanceMs(1);
    const allowed = await limiter.check(requests);
    assert.equal(allowed.allowed, true, "exactly then");
    await limiter.refund(user);
    await limiter.refund(organisation);
    await limiter.check({ ...organisation, cost: 8 });
  }
  const never = await limiter.check([organisation, { ...user, cost: 6 }]);
  assert.deepEqual([never.policy, never.retryAfterMs], ["user", null], "none helps");
});

test("requests for the same key are merged, with the sum of their costs", async () => {
  const { limiter, left } = create();
  const twice = await limiter.check([user, organisation, { ...user, cost: 3 }]);
  assert.equal(twice.allowed, true);
  assert.equal(await left("user", "u"), 1);
  assert.equal((await limiter.check([user, user])).allowed, false, "each would fit alone");
  assert.equal(await left("user", "u"), 1);
  const large = { ...user, cost: 6e14 };
  await assert.rejects(limiter.check([large, large]), { field: "requests[1].cost" });
  const colons: CheckRequest[] = [
    { policy: "user", key: "a:b" },
    { policy: "user", key: "a" },
  ];
  await limiter.check(colons);
  assert.deepEqual([await left("user", "a:b"), await left("user", "a")], [4, 4]);
});

test("requests of 0 units take nothing, and 1 to 256 requests are accepted", async () => {
  const { limiter, left } = create();
  const requests = Array.from({ length: 256 }, (_, index) => ({
    policy: "endpoint",
    key: `e${index}`,
    cost: index % 2,
  }));
  assert.equal((await limiter.check(requests)).allowed, true);
  assert.deepEqual([await left("endpoint", "e1"), await left("endpoint", "e2")], [49, 50]);
  assert.equal((await limiter.check([user])).remaining, 4);
  const zero = await limiter.check([
    { ...user, cost: 0 },
    { ...organisation, cost: 0 },
  ]);
  assert.deepEqual([zero.allowed, zero.remaining], [true, 4]);
  for (const list of [[], [...requests, user], Array.from({ length: 100_000 }, () => user)]) {
    await assert.rejects(limiter.check(list), {
      code: "INVALID_REQUEST",
      field: "requests",
      message: `requests must be a list of 1 to 256 requests, got ${list.length}`,
    });
  }
});

test("an unlimited key is ignored; if all keys are unlimited, the request is allowed", async () => {
  const { limiter, left } = create();
  const free = { policy: "lists", key: "free", cost: 1_000_000 };
  const mixed = await limiter.check([free, user]);
  assert.partialDeepStrictEqual(mixed, { allowed: true, policy: "user", remaining: 4 });
  const alone = await limiter.check([free, free]);
  assert.deepEqual([alone.allowed, alone.limitName], [true, "unlimited"]);
  assert.equal((await limiter.check([free, { ...user, cost: 5 }])).allowed, false);
  assert.equal(await left("user", "u"), 4);
});

test("a blocked key denies everything, unless its policy is a shadow, which is reported", async () => {
  const { limiter, left, told } = create();
  const denied = await limiter.check([user, { policy: "lists", key: "bad" }, organisation]);
  assert.partialDeepStrictEqual(denied, {
    allowed: false,
    policy: "lists",
    limitName: "blocked",
    retryAfterMs: null,
  });
  assert.deepEqual([await left("user", "u"), await left("organisation", "o")], [5, 8]);
  const marked = { policy: "marked", key: "bad" };
  const allowed = await limiter.check([user, marked]);
  assert.deepEqual([allowed.allowed, allowed.shadow], [true, true]);
  assert.equal((await limiter.check([marked])).shadow, true);
  assert.equal((await limiter.check([{ policy: "lists", key: "free" }, marked])).shadow, true);
  assert.equal(await left("user", "u"), 4);
  assert.equal(told.length, 4, "one decision each");
});

test("a shadow policy denies nothing, and takes nothing if it would deny", async () => {
  const { limiter, left } = create();
  const trial = { policy: "trial", key: "t", cost: 2 };
  assert.equal((await limiter.check([trial, user])).shadow, false);
  const beyond = await limiter.check([trial, user]);
  assert.deepEqual([beyond.allowed, beyond.shadow], [true, true]);
  assert.deepEqual([await left("trial", "t"), await left("user", "u")], [0, 3]);
  const denied = await limiter.check([
    { policy: "trial", key: "other" },
    { ...user, cost: 4 },
  ]);
  assert.partialDeepStrictEqual(denied, { allowed: false, policy: "user", shadow: false });
  assert.equal(await left("trial", "other"), 2, "nothing is taken anywhere");
});

test("flags and delay combine those of all requests", async () => {
  const { limiter } = create();
  const plan = { policy: "plan", key: "p", cost: 4 };
  const queue = { policy: "queue", key: "q" };
  const first = await limiter.check([plan, { ...queue, cost: 2 }]);
  assert.deepEqual([first.soft, first.nearLimit, first.delayMs], [true, true, 0]);
  const second = await limiter.check([queue, endpoint]);
  assert.deepEqual([second.soft, second.delayMs], [false, 2_000]);
});

test("an invalid request is rejected with its index, before any units are taken", async () => {
  const { limiter, left } = create();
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
  assert.equal(await left("user", "u"), 5);
  const reason = new Error("gone");
  const signal = AbortSignal.abort(reason);
  await assert.rejects(limiter.check([user], { signal }), reason);
  assert.equal(await left("user", "u"), 5);
});

// All calls of a limiter check their arguments alike. They reject an invalid key or cost with an error that names the
// field, and reject everything if the signal is aborted or the limiter is closed.
//
// The policy "api" has 10 units an hour. The policy "job" has one *permit*, which reserve() takes and settle() returns.

import assert from "node:assert/strict";
import { type CallOptions, concurrency, fixedWindow, type Limiter } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "./support/test-limiter.ts";

const apiRequest = { policy: "api", key: "a" };
const jobRequest = { policy: "job", key: "j" };
const LIMIT = 10;
const MAX_KEY_LENGTH = 65_536;
const policies = {
  api: { limits: [fixedWindow({ limit: LIMIT, window: "1h" })] },
  job: { limits: [concurrency({ limit: 1, ttl: "10s" })] },
};

/** Every call of a limiter, with valid arguments. */
function callsOf(limiter: Limiter, options?: CallOptions): Record<string, () => Promise<unknown>> {
  const heldPermit = { ...jobRequest, id: "1" };
  return {
    check: () => limiter.check(apiRequest, options),
    "check with an id": () => limiter.check(apiRequest, { id: "1", ...options }),
    checkEach: () => limiter.checkEach([apiRequest], options),
    "check of a list": () => limiter.check([apiRequest], options),
    peek: () => limiter.peek(apiRequest, options),
    schedule: () => limiter.schedule(apiRequest, undefined, options),
    reserve: () => limiter.reserve(apiRequest, options),
    settle: () => limiter.settle({ ...apiRequest, id: "1" }, 1, options),
    refund: () => limiter.refund(apiRequest, options),
    "reserve of a permit": () => limiter.reserve(jobRequest, options),
    "settle of a permit": () => limiter.settle(heldPermit, undefined, options),
    extend: () => limiter.extend(heldPermit, options),
    "schedule with a permit": () => limiter.schedule(jobRequest, async () => 1, options),
  };
}

test("a closed limiter rejects every call", async () => {
  const { limiter } = createTestLimiter(policies);
  // The limiter caches the last request, and must reject it all the same.
  await limiter.check(apiRequest);
  await limiter.close();
  const calls = {
    ...callsOf(limiter),
    reset: () => limiter.reset(apiRequest),
    ping: () => limiter.ping(),
    setPolicy: async () => limiter.setPolicy("api", policies.api),
  };

  for (const [name, call] of Object.entries(calls)) {
    await assert.rejects(call(), { name: "TidegateError", code: "LIMITER_CLOSED" }, name);
  }
  assert.equal(limiter.describe("api").name, "api", "what it was can still be read");
});

test("a call with an aborted signal rejects with its reason, and does nothing", async () => {
  const { limiter, told: reported } = createTestLimiter(policies);
  const reason = new Error("gone");
  const calls = callsOf(limiter, { signal: AbortSignal.abort(reason) });

  for (const [name, call] of Object.entries(calls)) {
    await assert.rejects(call(), reason, name);
  }

  assert.equal(reported.length, 0);
  assert.equal((await limiter.peek(apiRequest)).remaining, LIMIT);
  assert.equal((await limiter.peek(jobRequest)).remaining, 1);
});

test("every call rejects an invalid key", async () => {
  const { limiter } = createTestLimiter(policies);

  const invalidKeys: [key: unknown, got: string][] = [
    ["", '""'],
    [undefined, "nothing"],
    [null, "null"],
    [42, "42"],
    ["x".repeat(MAX_KEY_LENGTH + 1), "65537 characters"],
    ["x".repeat(1_000_000), "1000000 characters"],
  ];
  for (const [key, got] of invalidKeys) {
    const request = { policy: "api", key } as typeof apiRequest;
    const heldPermit = { policy: "job", key, id: "1" } as typeof jobRequest & { id: string };
    const message = `key must be a string of 1 to 65536 characters, got ${got}`;
    const rejected = { code: "INVALID_REQUEST", field: "key", message };
    const inList = { ...rejected, field: "requests[0].key", message: `requests[0].${message}` };

    await assert.rejects(limiter.check(request), rejected);
    await assert.rejects(limiter.checkEach([request]), inList);
    await assert.rejects(limiter.check([request]), inList);
    await assert.rejects(limiter.peek(request), rejected);
    await assert.rejects(limiter.schedule(request), rejected);
    await assert.rejects(limiter.reserve(request), rejected);
    await assert.rejects(limiter.settle({ ...request, id: "1" }, 1), rejected);
    await assert.rejects(limiter.refund(request), rejected);
    await assert.rejects(limiter.reserve(heldPermit), rejected);
    await assert.rejects(limiter.settle(heldPermit), rejected);
    await assert.rejects(limiter.extend(heldPermit), rejected);
    await assert.rejects(limiter.reset(request), rejected);
  }
});

test("every call accepts every valid key", async () => {
  const { limiter } = createTestLimiter(policies);

  const oddKeys = [
    "\0",
    "\n",
    "\r\n",
    "a\0b",
    "x".repeat(MAX_KEY_LENGTH),
    "\ud800",
    "__proto__",
    " ",
  ];

  for (const key of oddKeys) {
    const request = { policy: "api", key, cost: 2 };

    // Three of five reserved units are used, two more are checked, and one is refunded.
    const reservation = await limiter.reserve({ ...request, cost: 5 });
    await limiter.settle(reservation, 3);
    await limiter.check([request]);
    await limiter.refund({ ...request, cost: 1 });
    const afterRefund = await limiter.peek({ ...request, cost: 0 });
    assert.equal(afterRefund.remaining, LIMIT - 3 - 2 + 1, JSON.stringify(key));

    const permit = await limiter.reserve({ policy: "job", key });
    assert.equal(permit.allowed, true);
    assert.equal((await limiter.settle(permit)).settled, true);

    await limiter.reset(request);
    assert.equal((await limiter.peek({ ...request, cost: 0 })).remaining, LIMIT);
  }
});

/** 1e15 is one more than the maximum. */
const INVALID_UNITS = [-1, 1.5, Number.NaN, 1e15, "3", null] as never[];

test("costs, refunds and settlements are whole numbers of units", async () => {
  const { limiter } = createTestLimiter(policies);
  const reservation = await limiter.reserve({ ...apiRequest, cost: 5 });

  for (const used of INVALID_UNITS) {
    await assert.rejects(limiter.settle(reservation, used), {
      code: "INVALID_REQUEST",
      field: "used",
      message: /^used must be a whole number from 0 to /,
    });
  }

  for (const cost of INVALID_UNITS) {
    const rejected = { code: "INVALID_REQUEST", field: "cost" };
    await assert.rejects(limiter.check({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.check({ ...apiRequest, cost }, { id: "1" }), rejected);
    await assert.rejects(limiter.peek({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.schedule({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.reserve({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.refund({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.reserve({ ...jobRequest, cost }), rejected);
  }

  // None of these calls has taken a unit, or ended the reservation.
  assert.equal((await limiter.settle(reservation, 0)).remaining, LIMIT);
});

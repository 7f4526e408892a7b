// Every call rejects wrong arguments and names them. It rejects all requests if the signal was aborted before, or the
// limiter is closed.

import assert from "node:assert/strict";
import { type CallOptions, concurrency, fixedWindow, type Limiter } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "./support/test-limiter.ts";

const apiRequest = { policy: "api", key: "a" };
const jobRequest = { policy: "job", key: "j" };
const hour = (limit: number) => [fixedWindow({ limit, window: "1h" })];
const policies = {
  api: { limits: hour(10) },
  job: { limits: [concurrency({ limit: 1, ttl: "10s" })] },
};

/** Every call of a limiter, with valid arguments. */
function callsOf(limiter: Limiter, options?: CallOptions): Record<string, () => Promise<unknown>> {
  const held = { ...jobRequest, id: "1" };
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
    "settle of a permit": () => limiter.settle(held, undefined, options),
    extend: () => limiter.extend(held, options),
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
  const { limiter, told } = createTestLimiter(policies);
  const reason = new Error("gone");
  const calls = callsOf(limiter, { signal: AbortSignal.abort(reason) });

  for (const [name, call] of Object.entries(calls)) {
    await assert.rejects(call(), reason, name);
  }

  assert.equal(told.length, 0);
  assert.equal((await limiter.peek(apiRequest)).remaining, 10);
  assert.equal((await limiter.peek(jobRequest)).remaining, 1);
});

test("every call rejects an invalid key", async () => {
  const { limiter } = createTestLimiter(policies);

  const table: [key: unknown, got: string][] = [
    ["", '""'],
    [undefined, "nothing"],
    [null, "null"],
    [42, "42"],
    ["x".repeat(65_537), "65537 characters"],
    ["x".repeat(1_000_000), "1000000 characters"],
  ];
  for (const [key, got] of table) {
    const request = { policy: "api", key } as typeof apiRequest;
    const held = { policy: "job", key, id: "1" } as typeof jobRequest & { id: string };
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
    await assert.rejects(limiter.reserve(held), rejected);
    await assert.rejects(limiter.settle(held), rejected);
    await assert.rejects(limiter.extend(held), rejected);
    await assert.rejects(limiter.reset(request), rejected);
  }
});

test("every call accepts every valid key", async () => {
  const { limiter } = createTestLimiter(policies);

  for (const key of ["\0", "\n", "\r\n", "a\0b", "x".repeat(65_536), "\ud800", "__proto__", " "]) {
    const request = { policy: "api", key, cost: 2 };
    const reservation = await limiter.reserve({ ...request, cost: 5 });
    await limiter.settle(reservation, 3);
    await limiter.check([request]);
    await limiter.refund({ ...request, cost: 1 });
    const afterRefund = await limiter.peek({ ...request, cost: 0 });
    assert.equal(afterRefund.remaining, 10 - 3 - 2 + 1, JSON.stringify(key));

    const permit = await limiter.reserve({ policy: "job", key });
    assert.equal(permit.allowed, true);
    assert.equal((await limiter.settle(permit)).settled, true);

    await limiter.reset(request);
    assert.equal((await limiter.peek({ ...request, cost: 0 })).remaining, 10);
  }
});

test("costs, refunds and settlements are whole numbers of units", async () => {
  const { limiter } = createTestLimiter(policies);
  const reservation = await limiter.reserve({ ...apiRequest, cost: 5 });

  for (const actual of [-1, 1.5, Number.NaN, 1e15, "3", null] as never[]) {
    await assert.rejects(limiter.settle(reservation, actual), {
      code: "INVALID_REQUEST",
      field: "used",
      message: /^used must be a whole number from 0 to /,
    });
  }

  for (const cost of [-1, 1.5, Number.NaN, 1e15, "3", null] as never[]) {
    const rejected = { code: "INVALID_REQUEST", field: "cost" };
    await assert.rejects(limiter.check({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.check({ ...apiRequest, cost }, { id: "1" }), rejected);
    await assert.rejects(limiter.peek({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.schedule({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.reserve({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.refund({ ...apiRequest, cost }), rejected);
    await assert.rejects(limiter.reserve({ ...jobRequest, cost }), rejected);
  }

  assert.equal((await limiter.settle(reservation, 0)).remaining, 10);
});

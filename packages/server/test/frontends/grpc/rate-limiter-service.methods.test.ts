// Each gRPC method converts its message into a call of the limiter, and converts the result back. The limiter is a fake
// that records its calls in `limiter.calls`. It allows everything, unless `limiter.answers` has another result or an
// error for the method.

import assert from "node:assert/strict";
import { describe, test } from "vitest";
import { ALL_PERMISSIONS, type Asked, startFrontends } from "../../frontend-support.ts";
import { decisionWith } from "../../service-support.ts";

/** The fake limiter's decision in protobuf. Fields with default values are left out. */
const DECISION = {
  allowed: true,
  policy: "api",
  key: "user:42",
  limit_name: "api",
  limit: 100,
  remaining: 99,
  retry_after_ms: 0,
  reset_after_ms: 100,
  source: "local",
};
const LIMITS = [{ name: "api", limit: 100, remaining: 99, reset_after_ms: 100 }];
const REQUEST = { policy: "api", key: "user:42" };
const CALLER_LIMITS = [{ algorithm: "concurrency", limit: 1, ttl: "1s" }];
/** The fake limiter's reservation in protobuf. */
const BARE_RESERVATION = { id: "r-1", requests: [{ key: "a", cost: 5 }] };
const RESERVATION = { ...BARE_RESERVATION, ttl_ms: 30_000 };
const RESERVE_RESPONSE = { decision: DECISION, reservation: RESERVATION, permit_ttl_ms: 10_000 };
const SETTLE_RESPONSE = { decision: DECISION, settled: true };

interface Conversion {
  readonly request: object;
  /** The limiter's method, and its arguments. */
  readonly limiterCall: readonly [Asked, ...unknown[]];
  readonly response?: object;
}

function testConversion(
  method: string,
  title: string,
  { request, limiterCall, response = {} }: Conversion,
) {
  test(`${method} ${title}`, async (context) => {
    const { grpc, limiter, access } = await startFrontends(context);
    access.update(ALL_PERMISSIONS);

    assert.deepEqual(await grpc.call(method, request), response);
    assert.deepEqual(limiter.calls, [limiterCall]);
  });
}

describe("checks", () => {
  testConversion("CheckLimit", "passes an id as an option", {
    request: { ...REQUEST, id: "i" },
    limiterCall: ["check", REQUEST, { id: "i" }],
    response: DECISION,
  });

  testConversion("CheckLimit", "needs no policy", {
    request: { key: "a" },
    limiterCall: ["check", { key: "a" }],
    response: DECISION,
  });

  testConversion("GetStatus", "keeps a cost of 0, and returns the limits", {
    request: { key: "a", cost: 0 },
    limiterCall: ["peek", { key: "a", cost: 0 }],
    response: { ...DECISION, limits: LIMITS },
  });

  testConversion("CheckLimits", "decides each request by itself", {
    request: { requests: [REQUEST, { key: "b", id: "i" }] },
    limiterCall: ["checkEach", [REQUEST, { key: "b", id: "i" }]],
    response: { decisions: [DECISION, DECISION] },
  });

  testConversion("CheckLimit", "decides a list as one, with plans, units and limits", {
    request: {
      requests: [
        { ...REQUEST, plan: "pro" },
        { key: "o", cost_by_unit: { tokens: 2 }, limits_json: JSON.stringify(CALLER_LIMITS) },
      ],
    },
    limiterCall: [
      "check",
      [
        { ...REQUEST, plan: "pro" },
        { key: "o", cost: { tokens: 2 }, limits: CALLER_LIMITS },
      ],
    ],
    response: DECISION,
  });

  testConversion("CheckLimit", "passes the id of a list", {
    request: { requests: [REQUEST], id: "all" },
    limiterCall: ["check", [REQUEST], { id: "all" }],
    response: DECISION,
  });
});

describe("reservations", () => {
  testConversion("Reserve", "passes the ttl and the id as options", {
    request: { ...REQUEST, cost: 5, ttl_ms: 30_000, id: "mine" },
    limiterCall: ["reserve", { ...REQUEST, cost: 5 }, { ttl: "30000ms", id: "mine" }, {}],
    response: RESERVE_RESPONSE,
  });

  testConversion("Reserve", "takes a list", {
    request: { requests: [REQUEST] },
    limiterCall: ["reserve", [REQUEST], {}, {}],
    response: RESERVE_RESPONSE,
  });

  testConversion("Reserve", "gives a waiter's keep_ms to the request at request_index", {
    request: {
      requests: [REQUEST, REQUEST],
      waiter: { id: "p", waited_ms: 300, keep_ms: 20, request_index: 1, denied_ms: 9 },
    },
    limiterCall: [
      "reserve",
      [REQUEST, REQUEST],
      {},
      { waiter: { id: "p", waitedMs: 300, keepMs: [0, 20], deniedMs: 9 } },
    ],
    response: RESERVE_RESPONSE,
  });

  testConversion("Settle", "passes a single cost without a list", {
    request: { reservation: RESERVATION, used: [{ cost: 0 }] },
    limiterCall: ["settle", { ...BARE_RESERVATION, ttlMs: 30_000 }, 0],
    response: SETTLE_RESPONSE,
  });

  testConversion("Settle", "passes an empty cost in a list as undefined", {
    request: { reservation: BARE_RESERVATION, used: [{}, { cost_by_unit: { tokens: 0 } }] },
    limiterCall: ["settle", BARE_RESERVATION, [undefined, { tokens: 0 }]],
    response: SETTLE_RESPONSE,
  });

  testConversion("Settle", "needs no cost", {
    request: { reservation: BARE_RESERVATION },
    limiterCall: ["settle", BARE_RESERVATION],
    response: SETTLE_RESPONSE,
  });

  testConversion("Extend", "passes the reservation", {
    request: { reservation: BARE_RESERVATION },
    limiterCall: ["extend", BARE_RESERVATION],
    response: { extended: true },
  });
});

describe("corrections of a key", () => {
  testConversion("Refund", "passes the cost and the id", {
    request: { ...REQUEST, cost: 2, id: "i" },
    limiterCall: ["refund", { ...REQUEST, cost: 2 }, { id: "i" }],
    response: { decision: DECISION },
  });

  testConversion("Block", "takes milliseconds", {
    request: { ...REQUEST, duration_ms: 400 },
    limiterCall: ["block", REQUEST, "400ms"],
  });

  testConversion("Block", "keeps a duration of 0", {
    request: { ...REQUEST, duration_ms: 0 },
    limiterCall: ["block", REQUEST, "0ms"],
  });

  testConversion("Block", "passes the text of a Retry-After header", {
    request: { ...REQUEST, retry_after: "2.007" },
    limiterCall: ["block", REQUEST, "2.007"],
  });

  testConversion("Reset", "needs no options", {
    request: REQUEST,
    limiterCall: ["reset", REQUEST, {}],
  });

  testConversion("Reset", "passes the limit and the period as options", {
    request: { ...REQUEST, limit: "burst", previous: true },
    limiterCall: ["reset", REQUEST, { limit: "burst", previous: true }],
  });

  testConversion("Unblock", "passes the request", {
    request: REQUEST,
    limiterCall: ["unblock", REQUEST],
  });
});

test("a denial is a normal response, with a reservation that holds nothing", async (context) => {
  const { grpc, limiter } = await startFrontends(context);
  const denied = decisionWith({ allowed: false, remaining: 0, retryAfterMs: null });
  limiter.answers.set("reserve", { ...denied, ...BARE_RESERVATION, ttlMs: 0, permitTtlMs: 0 });
  const decision = {
    policy: "api",
    key: "user:42",
    limit_name: "api",
    limit: 100,
    reset_after_ms: 100,
    source: "local",
  };

  assert.deepEqual(await grpc.call("Reserve", REQUEST), {
    decision,
    reservation: { ...BARE_RESERVATION, ttl_ms: 0 },
  });
});

test("a pending settlement and an expired reservation are normal responses", async (context) => {
  const { grpc, limiter } = await startFrontends(context);
  limiter.answers.set("settle", { ...decisionWith(), settled: false, pending: true });
  limiter.answers.set("extend", false);

  assert.deepEqual(await grpc.call("Settle", { reservation: RESERVATION }), {
    decision: DECISION,
    pending: true,
  });
  assert.deepEqual(await grpc.call("Extend", { reservation: RESERVATION }), {});
});

test("delay, soft, near limit and shadow are in every decision", async (context) => {
  const { grpc, limiter } = await startFrontends(context);
  const flags = { delayMs: 250, soft: true, nearLimit: true, shadow: true };
  const wire = { ...DECISION, delay_ms: 250, soft: true, near_limit: true, shadow: true };
  const decision = decisionWith(flags);
  for (const method of ["check", "peek", "refund"] as const) {
    limiter.answers.set(method, decision);
  }
  limiter.answers.set("checkEach", [decision]);

  assert.deepEqual(await grpc.call("CheckLimit", REQUEST), wire);
  assert.deepEqual(await grpc.call("GetStatus", REQUEST), { ...wire, limits: LIMITS });
  assert.deepEqual(await grpc.call("CheckLimits", { requests: [REQUEST] }), { decisions: [wire] });
  assert.deepEqual(await grpc.call("Refund", REQUEST), { decision: wire });
});

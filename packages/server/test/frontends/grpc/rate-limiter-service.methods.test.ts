// Each gRPC method converts its message into a call of the limiter, and converts the result back. The limiter is a fake
// that records its calls in `limiter.calls`. It allows everything, unless `limiter.answers` has another result or an
// error for the method.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { TidegateError } from "tidegate";
import { requestError } from "tidegate/internal/options";
import { test } from "vitest";
import { ALL_PERMISSIONS, type Asked, countTimed, startFrontends } from "../../frontend-support.ts";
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
const HELD = { id: "r-1", requests: [{ key: "a", cost: 5 }] };
/** The fake limiter's reservation in protobuf. */
const reservation = { ...HELD, ttl_ms: 30_000 };
const RESERVED = { decision: DECISION, reservation, permit_ttl_ms: 10_000 };
const SETTLED = { decision: DECISION, settled: true };

/** For each gRPC call: the limiter's method with its arguments, and the response. */
const CALLS: readonly (readonly [
  method: string,
  request: object,
  limiterCall: readonly [Asked, ...unknown[]],
  answer: object,
])[] = [
  // Checks: one request, a batch of separate ones, and a list that is decided as one.
  ["CheckLimit", { ...REQUEST, id: "i" }, ["check", REQUEST, { id: "i" }], DECISION],
  ["CheckLimit", { key: "a" }, ["check", { key: "a" }], DECISION],
  [
    "GetStatus",
    { key: "a", cost: 0 },
    ["peek", { key: "a", cost: 0 }],
    { ...DECISION, limits: LIMITS },
  ],
  [
    "CheckLimits",
    { requests: [REQUEST, { key: "b", id: "i" }] },
    ["checkEach", [REQUEST, { key: "b", id: "i" }]],
    { decisions: [DECISION, DECISION] },
  ],
  [
    "CheckLimit",
    {
      requests: [
        { ...REQUEST, plan: "pro" },
        { key: "o", cost_by_unit: { tokens: 2 }, limits_json: JSON.stringify(CALLER_LIMITS) },
      ],
    },
    [
      "check",
      [
        { ...REQUEST, plan: "pro" },
        { key: "o", cost: { tokens: 2 }, limits: CALLER_LIMITS },
      ],
    ],
    DECISION,
  ],
  ["CheckLimit", { requests: [REQUEST], id: "all" }, ["check", [REQUEST], { id: "all" }], DECISION],

  // Reservations. A waiter's keep_ms belongs to the request at request_index.
  [
    "Reserve",
    { ...REQUEST, cost: 5, ttl_ms: 30_000, id: "mine" },
    ["reserve", { ...REQUEST, cost: 5 }, { ttl: "30000ms", id: "mine" }, {}],
    RESERVED,
  ],
  ["Reserve", { requests: [REQUEST] }, ["reserve", [REQUEST], {}, {}], RESERVED],
  [
    "Reserve",
    {
      requests: [REQUEST, REQUEST],
      waiter: { id: "p", waited_ms: 300, keep_ms: 20, request_index: 1, denied_ms: 9 },
    },
    [
      "reserve",
      [REQUEST, REQUEST],
      {},
      { waiter: { id: "p", waitedMs: 300, keepMs: [0, 20], deniedMs: 9 } },
    ],
    RESERVED,
  ],
  [
    "Settle",
    { reservation, used: [{ cost: 0 }] },
    ["settle", { ...HELD, ttlMs: 30_000 }, 0],
    SETTLED,
  ],
  [
    "Settle",
    { reservation: HELD, used: [{}, { cost_by_unit: { tokens: 0 } }] },
    ["settle", HELD, [undefined, { tokens: 0 }]],
    SETTLED,
  ],
  ["Settle", { reservation: HELD }, ["settle", HELD], SETTLED],
  ["Extend", { reservation: HELD }, ["extend", HELD], { extended: true }],

  // Corrections of a key.
  [
    "Refund",
    { ...REQUEST, cost: 2, id: "i" },
    ["refund", { ...REQUEST, cost: 2 }, { id: "i" }],
    { decision: DECISION },
  ],
  ["Block", { ...REQUEST, duration_ms: 400 }, ["block", REQUEST, "400ms"], {}],
  ["Block", { ...REQUEST, duration_ms: 0 }, ["block", REQUEST, "0ms"], {}],
  ["Block", { ...REQUEST, retry_after: "2.007" }, ["block", REQUEST, "2.007"], {}],
  ["Reset", REQUEST, ["reset", REQUEST, {}], {}],
  [
    "Reset",
    { ...REQUEST, limit: "burst", previous: true },
    ["reset", REQUEST, { limit: "burst", previous: true }],
    {},
  ],
  ["Unblock", REQUEST, ["unblock", REQUEST], {}],
];

for (const [method, request, limiterCall, answer] of CALLS) {
  test(`${method} ${JSON.stringify(request)} calls ${limiterCall[0]}`, async (context) => {
    const { grpc, limiter, access } = await startFrontends(context);
    access.update(ALL_PERMISSIONS);

    assert.deepEqual(await grpc.call(method, request), answer);
    assert.deepEqual(limiter.calls, [limiterCall]);
  });
}

test("a denial is a normal response, with a reservation that holds nothing", async (context) => {
  const { grpc, limiter } = await startFrontends(context);
  const denied = decisionWith({ allowed: false, remaining: 0, retryAfterMs: null });
  limiter.answers.set("reserve", { ...denied, ...HELD, ttlMs: 0, permitTtlMs: 0 });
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
    reservation: { ...HELD, ttl_ms: 0 },
  });
});

test("a pending settlement and an expired reservation are normal responses", async (context) => {
  const { grpc, limiter } = await startFrontends(context);
  limiter.answers.set("settle", { ...decisionWith(), settled: false, pending: true });
  limiter.answers.set("extend", false);

  assert.deepEqual(await grpc.call("Settle", { reservation }), {
    decision: DECISION,
    pending: true,
  });
  assert.deepEqual(await grpc.call("Extend", { reservation }), {});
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

/** The methods other than checks and queries, each with a valid request. */
const METHODS: readonly (readonly [method: string, limiterMethod: Asked, request: object])[] = [
  ["Reserve", "reserve", REQUEST],
  ["Settle", "settle", { reservation }],
  ["Extend", "extend", { reservation }],
  ["Refund", "refund", REQUEST],
  ["Reset", "reset", REQUEST],
  ["Block", "block", REQUEST],
  ["Unblock", "unblock", REQUEST],
];

test("errors have the same status for every method", async (context) => {
  const { grpc, limiter, unexpected, access } = await startFrontends(context);
  access.update(ALL_PERMISSIONS);
  const errors: readonly (readonly [error: Error, code: status, details: string])[] = [
    [
      new TidegateError("INVALID_REQUEST", 'id must be a string, got ""', { field: "id" }),
      status.INVALID_ARGUMENT,
      'id must be a string, got ""',
    ],
    [
      requestError("ttl", "a duration", -1),
      status.INVALID_ARGUMENT,
      "ttl_ms must be a duration, got -1",
    ],
    [
      new TidegateError("UNKNOWN_POLICY", 'unknown policy "x"', { field: "policy" }),
      status.NOT_FOUND,
      'unknown policy "x"',
    ],
    [
      new TidegateError("STORE_UNAVAILABLE", "secret refused"),
      status.UNAVAILABLE,
      "The store could not decide; try again.",
    ],
    [
      new TidegateError("LIMITER_CLOSED", "closed"),
      status.UNAVAILABLE,
      "The service is stopping; try another node.",
    ],
    [new Error("secret"), status.INTERNAL, "Internal error; see the service's log for the cause."],
  ];

  for (const [method, limiterMethod, request] of METHODS) {
    for (const [error, code, details] of errors) {
      limiter.answers.set(limiterMethod, error);
      await assert.rejects(grpc.call(method, request), { code, details }, `${method}: ${error}`);
    }
  }

  assert.equal(unexpected.length, METHODS.length * 2, "both errors with a secret are reported");
});

test("an unreadable message gets a reason and does not reach the limiter", async (context) => {
  const { grpc, limiter } = await startFrontends(context);
  const costOf65Units = { ...Array(65).fill(1) };
  const tooMany = Array.from({ length: 257 }, () => REQUEST);
  const code = status.INVALID_ARGUMENT;
  const cases: readonly (readonly [method: string, request: object, details: string])[] = [
    ["CheckLimit", { requests: tooMany }, "requests must be at most 256, got 257"],
    ["Settle", { used: tooMany }, "used must be at most 256, got 257"],
    [
      "Settle",
      { reservation: { ttl_ms: -1 } },
      "ttl_ms must be a number from 0 to 86400000, got -1",
    ],
    ["CheckLimit", { cost_by_unit: costOf65Units }, "cost_by_unit must be at most 64, got 65"],
    [
      "CheckLimit",
      { cost: 1, cost_by_unit: { tokens: 1 } },
      "cost must be left out when cost_by_unit is set",
    ],
    [
      "CheckLimit",
      { key: "a", requests: [REQUEST] },
      'key must be left out when requests is set: put it in each request instead, got "a"',
    ],
    [
      "CheckLimits",
      { requests: [{ requests: [REQUEST] }] },
      "requests[0].requests must be left out: lists cannot be nested",
    ],
    [
      "CheckLimit",
      { requests: [{ limits_json: "[" }] },
      'requests[0].limits must be a list of at most 8 limits, got "["',
    ],
    [
      "CheckLimit",
      { limits_json: "[".repeat(600_000) },
      "a message with limits_json may have 524288 bytes at most",
    ],
  ];

  for (const [method, request, details] of cases) {
    await assert.rejects(grpc.call(method, request), { code, details });
  }

  // Field 1 announces nine bytes, and has one.
  const truncated = Buffer.from([0x0a, 9, 1]);
  for (const [method] of METHODS) {
    const details = /^the message cannot be decoded: index out of range/;
    await assert.rejects(grpc.callBytes(method, truncated), { code, details });
  }

  assert.deepEqual(limiter.calls, []);
});

test("durations are recorded for each method", async (context) => {
  const { grpc, metrics, access } = await startFrontends(context);
  access.update(ALL_PERMISSIONS);

  for (const [method, , request] of METHODS) await grpc.call(method, request);

  assert.deepEqual(await countTimed(metrics, "grpc"), [
    ["CheckLimit", 0],
    ["GetStatus", 0],
    ["GetUsage", 0],
    ["CheckLimits", 0],
    ...METHODS.map(([method]) => [method, 1]),
  ]);
});

// Each HTTP route converts its body into a call of the limiter, and converts the result back. The limiter is a fake
// that records its calls in `limiter.calls`. It allows everything, unless `limiter.answers` has another result or an
// error for the method. Responses are compared as text, so the order of their fields counts too.

import assert from "node:assert/strict";
import { denialProblem, TidegateError } from "tidegate";
import { test } from "vitest";
import { ALL_PERMISSIONS, type Asked, countTimed, startFrontends } from "../../frontend-support.ts";
import { decisionWith } from "../../service-support.ts";

const REQUEST = { policy: "api", key: "user:42" };
/** The fake limiter's decision in JSON, without its braces. */
const DECISION_FIELDS =
  '"allowed":true,"policy":"api","key":"user:42","limitName":"api","limit":100,"remaining":99,' +
  '"retryAfterMs":0,"resetAfterMs":100,"delayMs":0,"soft":false,"nearLimit":false,"shadow":false,"source":"local"';
const WITH_LIMITS = {
  key: "a",
  cost: { tokens: 5 },
  limits: [{ algorithm: "concurrency", limit: 1, ttl: "1s" }],
};
const WAITER = { id: "p", waitedMs: 300, keepMs: [20] };
const HELD = { id: "r-1", requests: [{ key: "a", cost: 5 }], ttlMs: 30_000 };
/** The fake limiter's reservation in JSON: its decision, and then HELD. */
const RESERVED = JSON.stringify({
  ...JSON.parse(`{${DECISION_FIELDS}}`),
  ...HELD,
  permitTtlMs: 10_000,
});
const SETTLED = `{${DECISION_FIELDS},"settled":true,"pending":false}`;

/** For each route and body: the limiter's method with its arguments, and the text of the response. */
const CALLS: readonly (readonly [
  path: string,
  body: object,
  limiterCall: readonly [Asked, ...unknown[]],
  text: string,
])[] = [
  // Checks: one request, a batch of separate ones, and a list that is decided as one.
  [
    "check",
    { ...REQUEST, id: "i", cost: 0 },
    ["check", { ...REQUEST, cost: 0 }, { id: "i" }],
    `{${DECISION_FIELDS}}`,
  ],
  ["check", WITH_LIMITS, ["check", WITH_LIMITS], `{${DECISION_FIELDS}}`],
  ["check", { key: "a" }, ["check", { key: "a" }], `{${DECISION_FIELDS}}`],
  [
    "check-each",
    { requests: [{ key: "a", id: "i" }, REQUEST] },
    ["checkEach", [{ key: "a", id: "i" }, REQUEST]],
    `{"decisions":[{${DECISION_FIELDS}},{${DECISION_FIELDS}}]}`,
  ],
  [
    "check",
    { requests: [REQUEST, WITH_LIMITS] },
    ["check", [REQUEST, WITH_LIMITS]],
    `{${DECISION_FIELDS}}`,
  ],
  [
    "check",
    { requests: [REQUEST], id: "all" },
    ["check", [REQUEST], { id: "all" }],
    `{${DECISION_FIELDS}}`,
  ],

  // Reservations. A client may send the whole response back to settle or extend one.
  [
    "reserve",
    { ...REQUEST, cost: 5, ttl: "30s", id: "mine" },
    ["reserve", { ...REQUEST, cost: 5 }, { ttl: "30s", id: "mine" }, {}],
    RESERVED,
  ],
  [
    "reserve",
    { requests: [{ ...REQUEST, plan: "pro" }], waiter: WAITER, newId: "n" },
    ["reserve", [{ ...REQUEST, plan: "pro" }], {}, { waiter: WAITER, newId: "n" }],
    RESERVED,
  ],
  [
    "settle",
    { ...JSON.parse(RESERVED), used: { tokens: 3 } },
    ["settle", HELD, { tokens: 3 }],
    SETTLED,
  ],
  ["settle", { ...HELD, used: [0, null] }, ["settle", HELD, [0, undefined]], SETTLED],
  ["settle", { key: "a", id: "r-1" }, ["settle", { key: "a", id: "r-1" }], SETTLED],
  ["extend", JSON.parse(RESERVED), ["extend", HELD], '{"extended":true}'],

  // Corrections of a key.
  [
    "refund",
    { ...REQUEST, cost: 2, id: "i" },
    ["refund", { ...REQUEST, cost: 2 }, { id: "i" }],
    `{${DECISION_FIELDS}}`,
  ],
  ["reset", REQUEST, ["reset", REQUEST, {}], "{}"],
  [
    "reset",
    { ...REQUEST, limit: "burst", previous: true },
    ["reset", REQUEST, { limit: "burst", previous: true }],
    "{}",
  ],
  ["unblock", REQUEST, ["unblock", REQUEST], "{}"],
  ["block", { ...REQUEST, duration: "4s" }, ["block", REQUEST, "4s"], "{}"],
];

/** The routes whose responses have rate-limit headers. */
const DECIDING_ROUTES = ["check", "reserve", "settle", "refund"];

for (const [path, body, limiterCall, text] of CALLS) {
  test(`POST /v1/${path} ${JSON.stringify(body)} calls ${limiterCall[0]}`, async (context) => {
    const { http, limiter, access } = await startFrontends(context);
    access.update(ALL_PERMISSIONS);

    const answer = await http("POST", `/v1/${path}`, body);

    assert.partialDeepStrictEqual(answer, { status: 200, text });
    assert.deepEqual(limiter.calls, [limiterCall]);
    const expected = DECIDING_ROUTES.includes(path) ? '"api";q=100;w=10' : undefined;
    assert.equal(answer.headers["ratelimit-policy"], expected);
    assert.equal("ratelimit" in answer.headers, DECIDING_ROUTES.includes(path));
  });
}

test("GET /v1/status uses the default policy if none is named", async (context) => {
  const { http, limiter } = await startFrontends(context);

  const answer = await http("GET", "/v1/status?key=a&cost=2");

  const limits = '[{"name":"api","limit":100,"remaining":99,"resetAfterMs":100}]';
  assert.equal(answer.text, `{${DECISION_FIELDS},"limits":${limits}}`);
  assert.deepEqual(limiter.calls, [["peek", { key: "a", cost: 2 }]]);
});

test("a denial is a 200 with Retry-After and problem details", async (context) => {
  const { http, limiter } = await startFrontends(context);
  const denied = decisionWith({ allowed: false, remaining: 0, retryAfterMs: 2_000 });
  const answers = {
    reserve: { ...denied, ...HELD, ttlMs: 0, permitTtlMs: 0 },
    check: { ...denied, parts: [denied, null] },
  };
  limiter.answers.set("reserve", answers.reserve);
  // A part that is undefined becomes null in JSON.
  limiter.answers.set("check", { ...denied, parts: [denied, undefined] });

  for (const [path, expected] of Object.entries(answers)) {
    const answer = await http("POST", `/v1/${path}`, { requests: [REQUEST, { key: "b" }] });

    assert.equal(answer.status, 200);
    const problem = { ...denialProblem(denied), instance: "urn:tidegate:denial:tgd_1" };
    assert.deepEqual(answer.json, { ...expected, problem }, path);
    assert.equal(answer.headers["retry-after"], "2", path);
  }
});

test("a pending settlement and an expired reservation are a 200", async (context) => {
  const { http, limiter } = await startFrontends(context);
  limiter.answers.set("settle", { ...decisionWith(), settled: false, pending: true });
  limiter.answers.set("extend", false);
  const held = { ...REQUEST, id: "gone" };
  const post = async (path: string, body: object) => (await http("POST", path, body)).text;

  assert.equal(
    await post("/v1/settle", { ...held, used: 1 }),
    `{${DECISION_FIELDS},"settled":false,"pending":true}`,
  );
  assert.equal(await post("/v1/extend", held), '{"extended":false}');
});

test("every field of a decision is written, and ids are returned unchanged", async (context) => {
  const { http, limiter } = await startFrontends(context);
  const flags = { delayMs: 250, soft: true, nearLimit: true, shadow: true };
  const id = 'a"b\\c\u0000é😀';
  const reservation = { ...decisionWith(flags), id, requests: [REQUEST], ttlMs: 1, permitTtlMs: 0 };
  limiter.answers.set("reserve", reservation);

  const answer = await http("POST", "/v1/reserve", { ...REQUEST, id });

  assert.deepEqual(answer.json, reservation);
  assert.match(
    answer.text,
    /"resetAfterMs":100,"delayMs":250,"soft":true,"nearLimit":true,"shadow":true,"source":"local","id":/,
  );
  assert.deepEqual(limiter.calls, [["reserve", REQUEST, { id }, {}]]);
});

const many = (count: number) => Array.from({ length: count }, () => REQUEST);

const INVALID_REQUESTS: readonly (readonly [
  path: string,
  body: unknown,
  field: string | undefined,
  detail: RegExp,
])[] = [
  // Wrong types, and fields that the route does not know.
  ["check", { policy: null, key: "a" }, "policy", /a policy's name, got null/],
  ["check", { ...REQUEST, id: 5 }, "id", /a string, got 5/],
  [
    "check",
    { ...REQUEST, ttl: "1s" },
    "ttl",
    /unknown field "ttl"; expected one of policy, key, plan, limits, cost, id, requests$/,
  ],
  ["settle", { ...HELD, outcome: "success" }, "outcome", /unknown field/],
  ["check-each", { requests: [REQUEST], id: "i" }, "id", /unknown field/],
  // Lists of requests.
  ["check", { ...REQUEST, requests: [REQUEST] }, "policy", /left out when requests is set/],
  ["check", { requests: many(257) }, "requests", /at most 256, got 257/],
  ["check", { requests: [REQUEST, 1] }, "requests[1]", /an object with policy, key, .* got 1/],
  ["check", { requests: [REQUEST], id: {} }, "id", /a string, got \{\}/],
  ["check", { requests: [{ ...REQUEST, id: "i" }] }, "requests[0].id", /unknown field/],
  // Costs, plans and limits. A cost may have 64 units.
  ["check", { ...REQUEST, cost: [1] }, "cost", /a whole number, or one for each unit/],
  ["check", { ...REQUEST, cost: { tokens: "5" } }, "cost", /a whole number, or one for each unit/],
  [
    "check",
    { ...REQUEST, cost: { ...Array(65).fill(1) } },
    "cost",
    /a whole number, or one for each unit/,
  ],
  ["check", { ...REQUEST, plan: 1 }, "plan", /a plan's name, got 1/],
  ["check", { ...REQUEST, limits: Array(9).fill({}) }, "limits", /at most 8, got 9/],
  ["check", { ...REQUEST, limits: [{ limit: [[]] }] }, "limits[0]", /a limit such as/],
  // Reservations and corrections.
  ["reserve", { ...REQUEST, ttl: 30 }, "ttl", /a duration such as "30s", got 30/],
  ["reserve", { ...REQUEST, cost: "5" }, "cost", /a whole number, .* got "5"/],
  ["reserve", { ...REQUEST, used: 5 }, "used", /unknown field/],
  ["settle", { ...REQUEST, used: 1 }, "id", /a string, got nothing/],
  ["settle", { ...HELD, used: null }, "used", /a whole number, .* got null/],
  ["settle", { ...HELD, actual: 1 }, "actual", /unknown field/],
  ["settle", { ...HELD, ttlMs: 1e9 }, "ttlMs", /from 0 to 86400000/],
  ["refund", { requests: [REQUEST] }, "requests", /unknown field/],
  ["reset", { ...REQUEST, cost: 1 }, "cost", /unknown field/],
  ["block", { ...REQUEST, duration: 4 }, "duration", /a duration such as "30s", got 4/],
  ["extend", { ...REQUEST, id: null }, "id", /a string, got null/],
  ["extend", [], undefined, /must be an object with policy, key, .* got \[\]/],
];

test("an invalid request gets a problem that names the field and does not reach the limiter", async (context) => {
  const { http, limiter } = await startFrontends(context);

  for (const [path, body, field, detail] of INVALID_REQUESTS) {
    const answer = await http("POST", `/v1/${path}`, body);

    const problem = answer.json as { field?: string; detail: string };
    const what = `${path} ${JSON.stringify(body).slice(0, 80)}: ${answer.text}`;
    assert.equal(answer.status, 400, what);
    assert.equal(problem.field, field, what);
    assert.match(problem.detail, detail, what);
  }

  assert.deepEqual(limiter.calls, []);
});

/** Routes that call one method of the limiter, each with a valid body. */
const METHODS: readonly (readonly [path: string, limiterMethod: Asked, body: object])[] = [
  ["peek", "peek", REQUEST],
  ["reserve", "reserve", REQUEST],
  ["settle", "settle", HELD],
  ["extend", "extend", HELD],
  ["refund", "refund", REQUEST],
  ["reset", "reset", REQUEST],
  ["unblock", "unblock", REQUEST],
  ["block", "block", { ...REQUEST, duration: "1s" }],
];

test("errors have the same problem document on every route", async (context) => {
  const { http, limiter, unexpected, access } = await startFrontends(context);
  access.update(ALL_PERMISSIONS);
  const errors: readonly (readonly [error: Error, status: number, name: string])[] = [
    [
      new TidegateError("INVALID_REQUEST", "ttl must be a duration, got -1"),
      400,
      "invalid-request",
    ],
    [new TidegateError("UNKNOWN_POLICY", 'unknown policy "x"'), 404, "unknown-policy"],
    [new TidegateError("STORE_UNAVAILABLE", "secret"), 503, "store-unavailable"],
    [new TidegateError("LIMITER_CLOSED", "closed"), 503, "stopping"],
    [new Error("secret"), 500, "internal-error"],
  ];

  for (const [path, limiterMethod, body] of METHODS) {
    for (const [error, status, name] of errors) {
      limiter.answers.set(limiterMethod, error);
      const answer = await http("POST", `/v1/${path}`, body);

      assert.equal(answer.status, status, `${path}: ${error}`);
      const { type } = answer.json as { type: string };
      assert.equal(type, `urn:problem-type:tidegate:${name}`);
      assert.ok(!answer.text.includes("secret"));
    }
  }

  assert.equal(unexpected.length, METHODS.length * 2, "both errors with a secret are reported");
});

test("durations are recorded for each route, and only POST is supported", async (context) => {
  const { http, metrics } = await startFrontends(context);

  for (const [path, , body] of METHODS) {
    await http("POST", `/v1/${path}`, body);
    const wrong = await http("GET", `/v1/${path}`);
    assert.equal(wrong.status, 405);
    assert.equal(wrong.headers.allow, "POST");
  }

  const counts = new Map(await countTimed(metrics, "http"));
  assert.deepEqual(
    counts,
    new Map([
      ["check", 0],
      ["check-each", 0],
      ["status", 0],
      ["usage", 0],
      ["batch", 0],
      ...METHODS.map(([method]) => [method, 1] as const),
    ]),
  );
});

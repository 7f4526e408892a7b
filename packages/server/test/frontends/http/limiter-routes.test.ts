// Each HTTP route converts its body into a call of the limiter, and converts the result back. The limiter is a fake
// that records its calls in `limiter.calls`. It allows everything, unless `limiter.answers` has another result or an
// error for the method. Responses are compared as text, so the order of their fields counts too.

import assert from "node:assert/strict";
import { denialProblem } from "tidegate";
import { describe, test } from "vitest";
import { ALL_PERMISSIONS, type Asked, startFrontends } from "../../frontend-support.ts";
import { decisionWith } from "../../service-support.ts";

const REQUEST = { policy: "api", key: "user:42" };
/** The fake limiter's decision, with its fields in the order of the response. */
const DECISION = {
  allowed: true,
  policy: "api",
  key: "user:42",
  limitName: "api",
  limit: 100,
  remaining: 99,
  retryAfterMs: 0,
  resetAfterMs: 100,
  delayMs: 0,
  soft: false,
  nearLimit: false,
  shadow: false,
  source: "local",
};
const WITH_LIMITS = {
  key: "a",
  cost: { tokens: 5 },
  limits: [{ algorithm: "concurrency", limit: 1, ttl: "1s" }],
};
const WAITER = { id: "p", waitedMs: 300, keepMs: [20] };
const HELD = { id: "r-1", requests: [{ key: "a", cost: 5 }], ttlMs: 30_000 };
const RESERVE_RESPONSE = { ...DECISION, ...HELD, permitTtlMs: 10_000 };
const SETTLE_RESPONSE = { ...DECISION, settled: true, pending: false };

/** The routes whose responses have rate-limit headers. */
const DECIDING_ROUTES = ["check", "reserve", "settle", "refund"];

interface Conversion {
  readonly body: object;
  /** The limiter's method, and its arguments. */
  readonly limiterCall: readonly [Asked, ...unknown[]];
  readonly response?: object;
}

function testConversion(
  route: string,
  title: string,
  { body, limiterCall, response = {} }: Conversion,
) {
  test(`POST /v1/${route} ${title}`, async (context) => {
    const { http, limiter, access } = await startFrontends(context);
    access.update(ALL_PERMISSIONS);

    const answer = await http("POST", `/v1/${route}`, body);

    assert.partialDeepStrictEqual(answer, { status: 200, text: JSON.stringify(response) });
    assert.deepEqual(limiter.calls, [limiterCall]);
    const hasHeaders = DECIDING_ROUTES.includes(route);
    assert.equal(answer.headers["ratelimit-policy"], hasHeaders ? '"api";q=100;w=10' : undefined);
    assert.equal("ratelimit" in answer.headers, hasHeaders);
  });
}

describe("checks", () => {
  testConversion("check", "keeps a cost of 0, and passes an id as an option", {
    body: { ...REQUEST, id: "i", cost: 0 },
    limiterCall: ["check", { ...REQUEST, cost: 0 }, { id: "i" }],
    response: DECISION,
  });

  testConversion("check", "passes units and limits", {
    body: WITH_LIMITS,
    limiterCall: ["check", WITH_LIMITS],
    response: DECISION,
  });

  testConversion("check", "needs no policy", {
    body: { key: "a" },
    limiterCall: ["check", { key: "a" }],
    response: DECISION,
  });

  testConversion("check-each", "decides each request by itself", {
    body: { requests: [{ key: "a", id: "i" }, REQUEST] },
    limiterCall: ["checkEach", [{ key: "a", id: "i" }, REQUEST]],
    response: { decisions: [DECISION, DECISION] },
  });

  testConversion("check", "decides a list as one", {
    body: { requests: [REQUEST, WITH_LIMITS] },
    limiterCall: ["check", [REQUEST, WITH_LIMITS]],
    response: DECISION,
  });

  testConversion("check", "passes the id of a list", {
    body: { requests: [REQUEST], id: "all" },
    limiterCall: ["check", [REQUEST], { id: "all" }],
    response: DECISION,
  });
});

describe("reservations", () => {
  testConversion("reserve", "passes the ttl and the id as options", {
    body: { ...REQUEST, cost: 5, ttl: "30s", id: "mine" },
    limiterCall: ["reserve", { ...REQUEST, cost: 5 }, { ttl: "30s", id: "mine" }, {}],
    response: RESERVE_RESPONSE,
  });

  testConversion("reserve", "takes a list, a waiter and a new id", {
    body: { requests: [{ ...REQUEST, plan: "pro" }], waiter: WAITER, newId: "n" },
    limiterCall: ["reserve", [{ ...REQUEST, plan: "pro" }], {}, { waiter: WAITER, newId: "n" }],
    response: RESERVE_RESPONSE,
  });

  testConversion("settle", "takes the whole response of reserve", {
    body: { ...RESERVE_RESPONSE, used: { tokens: 3 } },
    limiterCall: ["settle", HELD, { tokens: 3 }],
    response: SETTLE_RESPONSE,
  });

  testConversion("settle", "passes a cost of null in a list as undefined", {
    body: { ...HELD, used: [0, null] },
    limiterCall: ["settle", HELD, [0, undefined]],
    response: SETTLE_RESPONSE,
  });

  testConversion("settle", "takes a key and an id", {
    body: { key: "a", id: "r-1" },
    limiterCall: ["settle", { key: "a", id: "r-1" }],
    response: SETTLE_RESPONSE,
  });

  testConversion("extend", "takes the whole response of reserve", {
    body: RESERVE_RESPONSE,
    limiterCall: ["extend", HELD],
    response: { extended: true },
  });
});

describe("corrections of a key", () => {
  testConversion("refund", "passes the cost and the id", {
    body: { ...REQUEST, cost: 2, id: "i" },
    limiterCall: ["refund", { ...REQUEST, cost: 2 }, { id: "i" }],
    response: DECISION,
  });

  testConversion("reset", "needs no options", {
    body: REQUEST,
    limiterCall: ["reset", REQUEST, {}],
  });

  testConversion("reset", "passes the limit and the period as options", {
    body: { ...REQUEST, limit: "burst", previous: true },
    limiterCall: ["reset", REQUEST, { limit: "burst", previous: true }],
  });

  testConversion("unblock", "passes the request", {
    body: REQUEST,
    limiterCall: ["unblock", REQUEST],
  });

  testConversion("block", "passes the duration", {
    body: { ...REQUEST, duration: "4s" },
    limiterCall: ["block", REQUEST, "4s"],
  });
});

test("GET /v1/status uses the default policy if none is named", async (context) => {
  const { http, limiter } = await startFrontends(context);

  const answer = await http("GET", "/v1/status?key=a&cost=2");

  const limits = [{ name: "api", limit: 100, remaining: 99, resetAfterMs: 100 }];
  assert.equal(answer.text, JSON.stringify({ ...DECISION, limits }));
  assert.deepEqual(limiter.calls, [["peek", { key: "a", cost: 2 }]]);
});

test("a denial is a 200 with Retry-After and problem details", async (context) => {
  const { http, limiter } = await startFrontends(context);
  const denied = decisionWith({ allowed: false, remaining: 0, retryAfterMs: 2_000 });
  const deniedReservation = { ...denied, ...HELD, ttlMs: 0, permitTtlMs: 0 };
  limiter.answers.set("reserve", deniedReservation);
  limiter.answers.set("check", { ...denied, parts: [denied, undefined] });

  for (const { path, expected } of [
    { path: "reserve", expected: deniedReservation },
    // A part that is undefined becomes null in JSON.
    { path: "check", expected: { ...denied, parts: [denied, null] } },
  ]) {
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
    JSON.stringify({ ...DECISION, settled: false, pending: true }),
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

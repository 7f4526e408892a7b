import assert from "node:assert/strict";
import { TidegateError, tokenBucket } from "tidegate";
import { test } from "vitest";
import {
  createManualStore,
  PATIENT_POLICIES,
  startTestService,
  until,
} from "../../service-support.ts";

interface Problem {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly field?: string;
}

const YEAR_MS = 365 * 86_400_000;

test("POST /v1/check returns the decision with the rate-limit headers", async (context) => {
  const { http } = await startTestService(context);
  const answer = await http("POST", "/v1/check", { policy: "api", key: "user:42", cost: 60 });
  assert.equal(answer.status, 200);
  assert.equal(answer.headers["content-type"], "application/json; charset=utf-8");
  assert.equal(
    answer.text,
    '{"allowed":true,"policy":"api","key":"user:42","limitName":"api","limit":100,"remaining":40,' +
      `"retryAfterMs":0,"resetAfterMs":${60 * YEAR_MS},"delayMs":0,"soft":false,"nearLimit":false,` +
      '"shadow":false,"source":"local"}',
  );
  assert.equal(answer.headers["ratelimit-policy"], `"api";q=100;w=${(100 * YEAR_MS) / 1_000}`);
  assert.match(String(answer.headers.ratelimit), /^"api";r=40;t=\d+$/);
  assert.equal(answer.headers["retry-after"], undefined);
});

test("a denial is a 200, with Retry-After if a wait helps", async (context) => {
  const policies = { few: { limits: [tokenBucket({ capacity: 1, refill: "1/1d" })] } };
  const { http } = await startTestService(context, { policies });
  await http("POST", "/v1/check", { policy: "few", key: "a" });
  const denied = await http("POST", "/v1/check", { policy: "few", key: "a" });
  const decision = denied.json as { allowed: boolean; retryAfterMs: number; remaining: number };
  assert.equal(denied.status, 200);
  assert.equal(decision.allowed, false);
  assert.equal(decision.remaining, 0);
  assert.equal(denied.headers["retry-after"], String(Math.ceil(decision.retryAfterMs / 1_000)));
  const never = await http("POST", "/v1/check", { policy: "few", key: "a", cost: 2 });
  assert.equal((never.json as { retryAfterMs: unknown }).retryAfterMs, null);
  assert.deepEqual(
    [never.headers["retry-after"], never.headers["x-should-retry"]],
    [undefined, "false"],
  );
});

test("any key is returned unchanged", async (context) => {
  const { http } = await startTestService(context);
  const keys = ['a"b\\c', "line\nbreak\u0000", "é€😀", "\ud800", "</script>", "__proto__"];
  for (const key of keys) {
    const answer = await http("POST", "/v1/check", { policy: "api", key });
    assert.equal((answer.json as { key: string }).key, key);
  }
});

test("POST /v1/check-each decides each request separately; one invalid request fails all", async (context) => {
  const { http } = await startTestService(context);
  const one = { policy: "login", key: "a" };
  const wrong = await http("POST", "/v1/check-each", { requests: [one, { ...one, cost: -1 }] });
  assert.equal(wrong.status, 400);
  assert.equal((wrong.json as Problem).field, "requests[1].cost");
  const answer = await http("POST", "/v1/check-each", { requests: [one, one, one] });
  const { decisions } = answer.json as { decisions: { allowed: boolean; remaining: number }[] };
  assert.deepEqual(
    decisions.map(({ allowed, remaining }) => [allowed, remaining]),
    [
      [true, 1],
      [true, 0],
      [false, 0],
    ],
  );
  const none = await http("POST", "/v1/check-each", { requests: [] });
  assert.equal(none.text, '{"decisions":[]}');
});

test("GET /v1/status takes nothing and has a default cost of 1", async (context) => {
  const { http } = await startTestService(context);
  await http("POST", "/v1/check", { policy: "login", key: "a b", cost: 2 });
  for (const [query, allowed] of [
    ["policy=login&key=a%20b", false],
    ["policy=login&key=a%20b&cost=0", true],
    ["policy=login&key=other&cost=2", true],
    ["policy=login&key=other&cost=2", true],
  ] as const) {
    const answer = await http("GET", `/v1/status?${query}`);
    assert.equal(answer.status, 200, answer.text);
    assert.equal((answer.json as { allowed: boolean }).allowed, allowed, query);
    assert.ok("ratelimit" in answer.headers);
  }
  const head = await http("HEAD", "/v1/status?policy=login&key=a");
  assert.equal(head.status, 200);
  assert.equal(head.text, "");
});

const at = (length: number) => `{"policy":"api","key":"a"${" ".repeat(length - 26)}}`;
const many = Array.from({ length: 1_001 }, () => ({ policy: "a", key: "b" }));

const WRONG: readonly (readonly [
  method: string,
  path: string,
  body: unknown,
  status: number,
  name: string,
  field: string | undefined,
  detail: RegExp,
])[] = [
  ["POST", "/v1/check", "", 400, "invalid-request", undefined, /empty/],
  ["POST", "/v1/check", "{", 400, "invalid-request", undefined, /not JSON/],
  ["POST", "/v1/check", "null", 400, "invalid-request", undefined, /an object .* got null/],
  ["POST", "/v1/check", [], 400, "invalid-request", undefined, /an object .* got \[\]/],
  ["POST", "/v1/check", '"a"', 400, "invalid-request", undefined, /an object .* got "a"/],
  ["POST", "/v1/check", "[".repeat(60_000), 400, "invalid-request", undefined, /not JSON/],
  ["POST", "/v1/check", {}, 400, "invalid-request", "policy", /must be set, because/],
  ["POST", "/v1/check", { key: "a" }, 400, "invalid-request", "policy", /must be set, because/],
  [
    "POST",
    "/v1/check",
    { policy: "api" },
    400,
    "invalid-request",
    "key",
    /a string of .* got nothing/,
  ],
  ["POST", "/v1/check", { policy: 1, key: "a" }, 400, "invalid-request", "policy", /name, got 1$/],
  ["POST", "/v1/check", { policy: "api", key: {} }, 400, "invalid-request", "key", /got \{\}/],
  ["POST", "/v1/check", { policy: "api", key: "" }, 400, "invalid-request", "key", /got ""/],
  [
    "POST",
    "/v1/check",
    { policy: "api", key: "a", cost: "1" },
    400,
    "invalid-request",
    "cost",
    /got "1"/,
  ],
  [
    "POST",
    "/v1/check",
    { policy: "api", key: "a", cost: null },
    400,
    "invalid-request",
    "cost",
    /got null/,
  ],
  [
    "POST",
    "/v1/check",
    { policy: "api", key: "a", cost: 1.5 },
    400,
    "invalid-request",
    "cost",
    /got 1.5/,
  ],
  [
    "POST",
    "/v1/check",
    { policy: "api", key: "a", cost: -1 },
    400,
    "invalid-request",
    "cost",
    /got -1/,
  ],
  [
    "POST",
    "/v1/check",
    { policy: "api", key: "a", cots: 1 },
    400,
    "invalid-request",
    "cots",
    /unknown/,
  ],
  [
    "POST",
    "/v1/check",
    '{"policy":"api","key":"a","__proto__":{"cost":1}}',
    400,
    "invalid-request",
    "__proto__",
    /unknown/,
  ],
  [
    "POST",
    "/v1/check",
    '{"policy":"api","key":"a","constructor":1}',
    400,
    "invalid-request",
    "constructor",
    /unknown/,
  ],
  [
    "POST",
    "/v1/check",
    Buffer.from([0x22, 0xc3, 0x28, 0x22]),
    400,
    "invalid-request",
    undefined,
    /UTF-8/,
  ],
  [
    "POST",
    "/v1/check",
    { policy: "apj", key: "a" },
    404,
    "unknown-policy",
    "policy",
    /did you mean "api"/,
  ],
  [
    "POST",
    "/v1/check",
    { policy: "__proto__", key: "a" },
    404,
    "unknown-policy",
    "policy",
    /unknown/,
  ],
  ["POST", "/v1/check", at(65_537), 413, "body-too-large", undefined, /65536/],
  ["POST", "/v1/check-each", { requests: {} }, 400, "invalid-request", "requests", /a list/],
  ["POST", "/v1/check-each", {}, 400, "invalid-request", "requests", /a list .* got nothing/],
  [
    "POST",
    "/v1/check-each",
    { requests: many },
    400,
    "invalid-request",
    "requests",
    /1000, got 1001/,
  ],
  [
    "POST",
    "/v1/check-each",
    { requests: [1] },
    400,
    "invalid-request",
    "requests[0]",
    /an object .* got 1/,
  ],
  [
    "POST",
    "/v1/check-each",
    { requests: [{ policy: "api", key: 5 }] },
    400,
    "invalid-request",
    "requests[0].key",
    /got 5/,
  ],
  [
    "POST",
    "/v1/check-each",
    { requests: [{ policy: "api", key: "a", x: 1 }] },
    400,
    "invalid-request",
    "requests[0].x",
    /unknown/,
  ],
  [
    "POST",
    "/v1/check-each",
    { requests: [{ policy: "x", key: "a" }] },
    404,
    "unknown-policy",
    "requests[0].policy",
    /unknown/,
  ],
  ["GET", "/v1/status?policy=api", undefined, 400, "invalid-request", "key", /got nothing/],
  [
    "GET",
    "/v1/status?policy=api&key=a&key=b",
    undefined,
    400,
    "invalid-request",
    "key",
    /got \["a","b"\]/,
  ],
  [
    "GET",
    "/v1/status?policy=api&key=a&cost=1.5",
    undefined,
    400,
    "invalid-request",
    "cost",
    /got 1.5/,
  ],
  ["GET", "/v1/status?policy=api&key=a&cost=", undefined, 400, "invalid-request", "cost", /got ""/],
  [
    "GET",
    "/v1/status?policy=api&key=a&user=1",
    undefined,
    400,
    "invalid-request",
    "user",
    /unknown/,
  ],
  ["GET", "/v1/status?policy=apj&key=a", undefined, 404, "unknown-policy", "policy", /unknown/],
  ["GET", "/nope", undefined, 404, "not-found", undefined, /openapi/],
  ["POST", "/nope", { a: 1 }, 404, "not-found", undefined, /openapi/],
  ["GET", "/%zz", undefined, 404, "not-found", undefined, /openapi/],
];

test("an invalid request gets a problem that names the field", async (context) => {
  const { http } = await startTestService(context);
  for (const [method, path, body, status, name, field, detail] of WRONG) {
    const answer = await http(method, path, body);
    const problem = answer.json as Problem;
    const what = `${method} ${path} ${JSON.stringify(body)?.slice(0, 80)}: ${answer.text}`;
    assert.equal(answer.status, status, what);
    assert.equal(answer.headers["content-type"], "application/problem+json", what);
    assert.equal(problem.type, `urn:problem-type:tidegate:${name}`, what);
    assert.equal(problem.status, status, what);
    assert.ok(problem.title.length > 0, what);
    assert.equal(problem.field, field, what);
    assert.match(problem.detail, detail, what);
  }
  assert.equal(({} as { cost?: unknown }).cost, undefined);
  const max = await http("POST", "/v1/check", at(65_536));
  assert.equal(max.status, 200);
});

test("a body with another content type is a 415", async (context) => {
  const { http } = await startTestService(context);
  for (const type of ["text/plain", "application/x-www-form-urlencoded", "application/jsonx"]) {
    const headers = { "content-type": type };
    const answer = await http("POST", "/v1/check", '{"policy":"api","key":"a"}', { headers });
    assert.equal(answer.status, 415, type);
    assert.equal((answer.json as Problem).type, "urn:problem-type:tidegate:unsupported-media-type");
  }
  const headers = { "content-type": "application/json; charset=utf-8" };
  const right = await http("POST", "/v1/check", '{"policy":"api","key":"a"}', { headers });
  assert.equal(right.status, 200);
});

test("an unsupported method is a 405 with the supported ones", async (context) => {
  const { http } = await startTestService(context);
  for (const [method, path, allow] of [
    ["GET", "/v1/check", "POST"],
    ["DELETE", "/v1/check-each", "POST"],
    ["POST", "/v1/status?policy=api&key=a", "GET, HEAD"],
    ["PUT", "/healthz", "GET, HEAD"],
    ["OPTIONS", "/readyz", "GET, HEAD"],
    ["PATCH", "/openapi.json", "GET, HEAD"],
  ] as const) {
    const answer = await http(method, path);
    assert.equal(answer.status, 405, `${method} ${path}`);
    assert.equal(answer.headers.allow, allow);
    assert.equal((answer.json as Problem).type, "urn:problem-type:tidegate:method-not-allowed");
  }
});

test("a store outage is no error; an unexpected failure is a 500 without details", async (context) => {
  const store = createManualStore();
  const { http, log } = await startTestService(context, { policies: PATIENT_POLICIES }, { store });
  const failWith = async (error: unknown) => {
    const call = http("POST", "/v1/check", { policy: "api", key: "a" });
    await until(() => store.waiting.length > 0);
    store.waiting.shift()!.fail(error);
    return call;
  };
  const unavailable = await failWith(new TidegateError("STORE_UNAVAILABLE", "secret refused"));
  assert.equal(unavailable.status, 200);
  const { allowed, source } = unavailable.json as Record<string, unknown>;
  assert.deepEqual([allowed, source], [true, "fail-open"]);
  const closed = await failWith(new TidegateError("LIMITER_CLOSED", "closed"));
  assert.equal(closed.status, 503);
  assert.equal((closed.json as Problem).type, "urn:problem-type:tidegate:stopping");
  const internal = await failWith(new Error("secret"));
  assert.equal(internal.status, 500);
  assert.ok(!`${unavailable.text}${internal.text}`.includes("secret"));
  assert.equal(log.lines.filter(({ level }) => level === "error").length, 1);
});

// The HTTP port over a real limiter. The policy "api" is a bucket of 100 that regains one unit a year, and the tightest
// limit of "login" is 2. A decision is always a 200, even a denial. A mistake gets a problem document (RFC 9457).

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

  const aboveLimit = await http("POST", "/v1/check", { policy: "few", key: "a", cost: 2 });
  assert.equal((aboveLimit.json as { retryAfterMs: unknown }).retryAfterMs, null);
  assert.equal(aboveLimit.headers["retry-after"], undefined);
  assert.equal(aboveLimit.headers["x-should-retry"], "false");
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
  const login = { policy: "login", key: "a" };

  const wrong = await http("POST", "/v1/check-each", { requests: [login, { ...login, cost: -1 }] });
  assert.equal(wrong.status, 400);
  assert.equal((wrong.json as Problem).field, "requests[1].cost");

  const answer = await http("POST", "/v1/check-each", { requests: [login, login, login] });
  const { decisions } = answer.json as { decisions: { allowed: boolean; remaining: number }[] };
  assert.deepEqual(
    decisions.map(({ allowed, remaining }) => ({ allowed, remaining })),
    [
      { allowed: true, remaining: 1 },
      { allowed: true, remaining: 0 },
      { allowed: false, remaining: 0 },
    ],
  );

  const emptyBatch = await http("POST", "/v1/check-each", { requests: [] });
  assert.equal(emptyBatch.text, '{"decisions":[]}');
});

test("GET /v1/status takes nothing and has a default cost of 1", async (context) => {
  const { http } = await startTestService(context);
  await http("POST", "/v1/check", { policy: "login", key: "a b", cost: 2 });

  for (const [query, allowed] of [
    ["policy=login&key=a%20b", false],
    ["policy=login&key=a%20b&cost=0", true],
    // The whole limit fits twice, because the first query takes nothing.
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

const MAX_BODY_BYTES = 65_536;
const VALID = { policy: "api", key: "a" };

/** Returns a valid body, padded with spaces to this length. */
function bodyOfLength(length: number): string {
  return `${'{"policy":"api","key":"a"'.padEnd(length - 1)}}`;
}

const INVALID = { status: 400, name: "invalid-request" };
const UNKNOWN_POLICY = { status: 404, name: "unknown-policy" };
const NOT_FOUND = { status: 404, name: "not-found" };
const TOO_LARGE = { status: 413, name: "body-too-large" };

/** A wrong request, and its problem. The kind is INVALID unless it is named. */
interface Mistake {
  readonly query?: string;
  readonly body?: unknown;
  readonly kind?: typeof INVALID;
  readonly field?: string;
  readonly detail: RegExp;
}

const MISTAKES: { method: string; path: string; mistakes: Mistake[] }[] = [
  {
    method: "POST",
    path: "/v1/check",
    mistakes: [
      // The body is no JSON object.
      { body: "", detail: /empty/ },
      { body: "{", detail: /not JSON/ },
      { body: "null", detail: /an object .* got null/ },
      { body: [], detail: /an object .* got \[\]/ },
      { body: '"a"', detail: /an object .* got "a"/ },
      { body: "[".repeat(60_000), detail: /not JSON/ },
      // A field is missing, or has a wrong value.
      { body: {}, field: "policy", detail: /must be set, because/ },
      { body: { key: "a" }, field: "policy", detail: /must be set, because/ },
      { body: { policy: "api" }, field: "key", detail: /a string of .* got nothing/ },
      { body: { policy: 1, key: "a" }, field: "policy", detail: /name, got 1$/ },
      { body: { policy: "api", key: {} }, field: "key", detail: /got \{\}/ },
      { body: { policy: "api", key: "" }, field: "key", detail: /got ""/ },
      { body: { ...VALID, cost: "1" }, field: "cost", detail: /got "1"/ },
      { body: { ...VALID, cost: null }, field: "cost", detail: /got null/ },
      { body: { ...VALID, cost: 1.5 }, field: "cost", detail: /got 1.5/ },
      { body: { ...VALID, cost: -1 }, field: "cost", detail: /got -1/ },
      // Unknown fields, also those that could pollute a prototype.
      { body: { ...VALID, cots: 1 }, field: "cots", detail: /unknown/ },
      {
        body: '{"policy":"api","key":"a","__proto__":{"cost":1}}',
        field: "__proto__",
        detail: /unknown/,
      },
      {
        body: '{"policy":"api","key":"a","constructor":1}',
        field: "constructor",
        detail: /unknown/,
      },
      // A wrong encoding, unknown policies, and a body that is too large.
      { body: Buffer.from([0x22, 0xc3, 0x28, 0x22]), detail: /UTF-8/ },
      {
        body: { policy: "apj", key: "a" },
        kind: UNKNOWN_POLICY,
        field: "policy",
        detail: /did you mean "api"/,
      },
      {
        body: { policy: "__proto__", key: "a" },
        kind: UNKNOWN_POLICY,
        field: "policy",
        detail: /unknown/,
      },
      { body: bodyOfLength(MAX_BODY_BYTES + 1), kind: TOO_LARGE, detail: /65536/ },
    ],
  },
  {
    method: "POST",
    path: "/v1/check-each",
    mistakes: [
      { body: { requests: {} }, field: "requests", detail: /a list/ },
      { body: {}, field: "requests", detail: /a list .* got nothing/ },
      {
        body: { requests: Array(1_001).fill({ policy: "a", key: "b" }) },
        field: "requests",
        detail: /1000, got 1001/,
      },
      { body: { requests: [1] }, field: "requests[0]", detail: /an object .* got 1/ },
      {
        body: { requests: [{ policy: "api", key: 5 }] },
        field: "requests[0].key",
        detail: /got 5/,
      },
      { body: { requests: [{ ...VALID, x: 1 }] }, field: "requests[0].x", detail: /unknown/ },
      {
        body: { requests: [{ policy: "x", key: "a" }] },
        kind: UNKNOWN_POLICY,
        field: "requests[0].policy",
        detail: /unknown/,
      },
    ],
  },
  {
    method: "GET",
    path: "/v1/status",
    mistakes: [
      { query: "?policy=api", field: "key", detail: /got nothing/ },
      { query: "?policy=api&key=a&key=b", field: "key", detail: /got \["a","b"\]/ },
      { query: "?policy=api&key=a&cost=1.5", field: "cost", detail: /got 1.5/ },
      { query: "?policy=api&key=a&cost=", field: "cost", detail: /got ""/ },
      { query: "?policy=api&key=a&user=1", field: "user", detail: /unknown/ },
      { query: "?policy=apj&key=a", kind: UNKNOWN_POLICY, field: "policy", detail: /unknown/ },
    ],
  },
  { method: "GET", path: "/nope", mistakes: [{ kind: NOT_FOUND, detail: /openapi/ }] },
  {
    method: "POST",
    path: "/nope",
    mistakes: [{ body: { a: 1 }, kind: NOT_FOUND, detail: /openapi/ }],
  },
  { method: "GET", path: "/%zz", mistakes: [{ kind: NOT_FOUND, detail: /openapi/ }] },
];

test("an invalid request gets a problem that names the field", async (context) => {
  const { http } = await startTestService(context);

  for (const { method, path, mistakes } of MISTAKES) {
    for (const { query = "", body, kind = INVALID, field, detail } of mistakes) {
      const answer = await http(method, path + query, body);

      const problem = answer.json as Problem;
      const what = `${method} ${path}${query} ${JSON.stringify(body)?.slice(0, 80)}: ${answer.text}`;
      assert.equal(answer.status, kind.status, what);
      assert.equal(answer.headers["content-type"], "application/problem+json", what);
      assert.equal(problem.type, `urn:problem-type:tidegate:${kind.name}`, what);
      assert.equal(problem.status, kind.status, what);
      assert.ok(problem.title.length > 0, what);
      assert.equal(problem.field, field, what);
      assert.match(problem.detail, detail, what);
    }
  }

  assert.equal(({} as { cost?: unknown }).cost, undefined, "the prototype is not polluted");
  const largest = await http("POST", "/v1/check", bodyOfLength(MAX_BODY_BYTES));
  assert.equal(largest.status, 200);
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
  const withCharset = await http("POST", "/v1/check", '{"policy":"api","key":"a"}', { headers });
  assert.equal(withCharset.status, 200);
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
  /** Sends a check, and lets the store fail it with this error. */
  const failWith = async (error: unknown) => {
    const call = http("POST", "/v1/check", { policy: "api", key: "a" });
    await until(() => store.waiting.length > 0);
    store.waiting.shift()!.fail(error);
    return call;
  };

  const unavailable = await failWith(new TidegateError("STORE_UNAVAILABLE", "secret refused"));
  assert.equal(unavailable.status, 200);
  assert.partialDeepStrictEqual(unavailable.json, { allowed: true, source: "fallback" });

  const closed = await failWith(new TidegateError("LIMITER_CLOSED", "closed"));
  assert.equal(closed.status, 503);
  assert.equal((closed.json as Problem).type, "urn:problem-type:tidegate:stopping");

  const internal = await failWith(new Error("secret"));
  assert.equal(internal.status, 500);
  assert.ok(!`${unavailable.text}${internal.text}`.includes("secret"));
  assert.equal(log.lines.filter(({ level }) => level === "error").length, 1);
});

// The basic calls of a limiter that counts in memory: the fields of its decisions, the errors for invalid requests, and
// its life from createLimiter() to close(). Most tests share a limiter with two policies, on a manual clock that starts
// at the beginning of a window.

import assert from "node:assert/strict";
import { createLimiter, type Decision, fixedWindow, memoryStore, tokenBucket } from "tidegate";
import { gossip } from "tidegate/gossip";
import { test } from "vitest";
import { show } from "../src/options/problem.ts";
import { createManualClock } from "./support/manual-clock.ts";
import { settled } from "./support/manual-timer.ts";

/** `reported` collects the decisions that telemetry gets. */
function createTestLimiter() {
  const clock = createManualClock();
  const reported: Decision[] = [];
  const limiter = createLimiter({
    clock,
    telemetry: { onDecision: (decision) => reported.push(decision) },
    policies: {
      api: { limits: [tokenBucket({ capacity: 100, refill: "10/s" })] },
      login: { limits: [fixedWindow({ limit: 2, window: "1m" })] },
    },
  });
  return { clock, reported, limiter };
}

// Decisions

test("a decision has all its fields", async () => {
  const { limiter } = createTestLimiter();

  assert.deepEqual(await limiter.check({ policy: "api", key: "user:42" }), {
    allowed: true,
    policy: "api",
    key: "user:42",
    limitName: "api",
    limit: 100,
    remaining: 99,
    retryAfterMs: 0,
    resetAfterMs: 100, // One unit, at 10 a second.
    delayMs: 0,
    soft: false,
    nearLimit: false,
    shadow: false,
    source: "local",
  });
});

test("a denial is a value with the same fields", async () => {
  const { limiter, clock } = createTestLimiter();
  await limiter.check({ policy: "login", key: "a", cost: 2 });
  clock.advanceMs(20_000);

  assert.deepEqual(await limiter.check({ policy: "login", key: "a" }), {
    allowed: false,
    policy: "login",
    key: "a",
    limitName: "login",
    limit: 2,
    remaining: 0,
    retryAfterMs: 40_000, // The rest of the minute.
    resetAfterMs: 40_000,
    delayMs: 0,
    soft: false,
    nearLimit: true,
    shadow: false,
    source: "local",
  });
});

test("policies and keys are counted separately", async () => {
  const { limiter } = createTestLimiter();
  const similar = ["a", "A", "a ", "a:b"];
  const propertiesOfObjects = ["__proto__", "constructor"];
  const controlCharacters = ["\0", "\n"];
  const loneSurrogates = ["\ud800", "\ud801"];
  const spellingsOfOneLetter = ["ü", "u\u0308"];
  const keys = [
    similar,
    propertiesOfObjects,
    controlCharacters,
    loneSurrogates,
    spellingsOfOneLetter,
  ].flat();

  for (const key of keys) {
    assert.equal((await limiter.check({ policy: "login", key })).remaining, 1, JSON.stringify(key));
    assert.equal((await limiter.check({ policy: "api", key })).remaining, 99, JSON.stringify(key));
  }
});

// Invalid requests. The casts to `never` get them past the compiler.

const KEY_RULE = "key must be a string of 1 to 65536 characters, got ";
const COST_RULE = "cost must be a whole number from 0 to 999999999999999, got ";

const wrongKey = (key: unknown, got: string) => ({
  request: { policy: "api", key },
  field: "key",
  code: "INVALID_REQUEST",
  message: KEY_RULE + got,
});

const wrongCost = (cost: unknown, got: string) => ({
  request: { policy: "api", key: "a", cost },
  field: "cost",
  code: "INVALID_REQUEST",
  message: COST_RULE + got,
});

/** Each request, and the error that it gets. */
const INVALID_REQUESTS = [
  wrongKey("", '""'),
  wrongKey(undefined, "nothing"),
  wrongKey(42, "42"),
  wrongKey("x".repeat(65_537), "65537 characters"),
  wrongKey("x".repeat(1e6), "1000000 characters"),
  wrongCost(-1, "-1"),
  wrongCost(1.5, "1.5"),
  wrongCost(Number.NaN, "NaN"),
  wrongCost("1", '"1"'),
  wrongCost(1e15, "1000000000000000"),
  {
    request: { policy: "apo", key: "a" },
    field: "policy",
    code: "UNKNOWN_POLICY",
    message: 'unknown policy "apo" of this limiter; did you mean "api"?',
  },
  {
    request: { policy: "toString", key: "a" },
    field: "policy",
    code: "UNKNOWN_POLICY",
    message: 'unknown policy "toString" of this limiter; expected one of api, login',
  },
  {
    request: { key: "a" },
    field: "policy",
    code: "INVALID_REQUEST",
    message: "policy must be set, because the limiter has no defaultPolicy",
  },
];

test("invalid requests reject with an error that names the field", async () => {
  for (const { request, field, code, message } of INVALID_REQUESTS) {
    const { limiter } = createTestLimiter();
    const expected = { name: "TidegateError", code, field, message };
    await assert.rejects(limiter.check(request as never), expected);
    await assert.rejects(limiter.peek(request as never), expected);

    // In a batch, the message begins with the path of the field, also if it did not name the field before.
    const fieldPrefix = message.startsWith(field) ? "" : `${field}: `;
    const inBatch = {
      ...expected,
      field: `requests[1].${field}`,
      message: `requests[1].${fieldPrefix}${message}`,
    };
    await assert.rejects(
      limiter.checkEach([{ policy: "api", key: "a" }, request as never]),
      inBatch,
    );
  }
});

test("a list with an invalid request takes nothing", async () => {
  const { limiter } = createTestLimiter();
  const request = { policy: "api", key: "a" };

  await assert.rejects(limiter.checkEach([request, { policy: "api", key: "" }]));
  assert.equal((await limiter.peek(request)).remaining, 100, "nothing was taken");
});

test("a batch must be a list, and a request must be an object", async () => {
  const { limiter } = createTestLimiter();

  await assert.rejects(limiter.checkEach({} as never), { field: "requests" });

  for (const wrong of [undefined, null, 5, "api"] as never[]) {
    const message = `request must be an object with policy and key, got ${show(wrong)}`;
    const expected = { code: "INVALID_REQUEST", field: "request", message };
    await assert.rejects(limiter.check(wrong), expected);
    await assert.rejects(limiter.peek(wrong), expected);
    await assert.rejects(limiter.reset(wrong), expected);
    const inBatch = {
      ...expected,
      field: "requests[0]",
      message: message.replace("request", "requests[0]"),
    };
    await assert.rejects(limiter.checkEach([wrong]), inBatch);
  }
});

test("a long unknown policy name is rejected without a search for similar names", async () => {
  const { limiter } = createTestLimiter();
  const request = { policy: "x".repeat(10_000_000), key: "a" };

  await assert.rejects(limiter.check(request), {
    message: /^unknown policy "x+\.\.\." of this limiter; expected one of api, login$/,
  });
});

test("a key can have the maximum length", async () => {
  const { limiter } = createTestLimiter();
  assert.equal((await limiter.check({ policy: "api", key: "x".repeat(65_536) })).allowed, true);
});

// The other calls

test("checkEach decides each request separately, in order", async () => {
  const { limiter, reported } = createTestLimiter();
  const request = { policy: "login", key: "a" };

  const decisions = await limiter.checkEach([request, { ...request, cost: 2 }, request, request]);

  // Of two units, the first request leaves one. That is too little for the second, but enough for the third.
  assert.deepEqual(
    decisions.map(({ allowed }) => allowed),
    [true, false, true, false],
  );
  assert.deepEqual(await limiter.checkEach([]), []);
  assert.deepEqual(reported, decisions);
});

test("a peek takes nothing, and a reset gives everything back", async () => {
  const { limiter, reported } = createTestLimiter();
  const request = { policy: "login", key: "a", cost: 2 };

  assert.equal((await limiter.peek(request)).allowed, true);
  assert.equal((await limiter.check(request)).allowed, true);
  assert.equal((await limiter.peek(request)).allowed, false);
  await limiter.reset(request);
  assert.equal((await limiter.check(request)).allowed, true);
  assert.equal(reported.length, 2, "peeks are not reported");
});

test("reset rejects an invalid key and an unknown policy", async () => {
  const { limiter } = createTestLimiter();

  await assert.rejects(limiter.reset({ policy: "login", key: "" }), { field: "key" });
  await assert.rejects(limiter.reset({ policy: "x" as string, key: "a" }), {
    code: "UNKNOWN_POLICY",
  });
});

test("describe() returns the policies", () => {
  const { limiter } = createTestLimiter();
  assert.deepEqual(limiter.describe("api"), {
    name: "api",
    limits: [{ name: "api", algorithm: "token-bucket", limit: 100, windowMs: 10_000, soft: false }],
    shadow: false,
  });
  assert.throws(() => limiter.describe("x" as string), { code: "UNKNOWN_POLICY" });
});

test("limits are named after their policy by default", async () => {
  const limiter = createLimiter({
    policies: {
      api: {
        limits: [
          tokenBucket({ capacity: 5, refill: "1/s" }),
          fixedWindow({ limit: 3, window: "1h", name: "hourly" }),
        ],
      },
    },
  });

  assert.deepEqual(
    limiter.describe("api").limits.map(({ name }) => name),
    ["api-1s", "hourly"],
  );
  assert.equal((await limiter.check({ policy: "api", key: "a" })).limitName, "hourly");
});

test("an aborted signal rejects with its reason, and takes no units", async () => {
  const { limiter } = createTestLimiter();
  const reason = new Error("gone");
  const options = { signal: AbortSignal.abort(reason) };
  const request = { policy: "api", key: "a" };

  await assert.rejects(limiter.check(request, options), reason);
  await assert.rejects(limiter.checkEach([request], options), reason);
  await assert.rejects(limiter.peek(request, options), reason);
  assert.equal((await limiter.peek(request)).remaining, 100);
});

// Closing and sharing

test("after close() every call rejects with LIMITER_CLOSED, and close() can be repeated", async () => {
  const { limiter } = createTestLimiter();
  const request = { policy: "api", key: "a" };

  await limiter.close();
  await limiter.close();

  const closed = { code: "LIMITER_CLOSED" };
  await assert.rejects(limiter.check(request), closed);
  await assert.rejects(limiter.checkEach([request]), closed);
  await assert.rejects(limiter.peek(request), closed);
  await assert.rejects(limiter.reset(request), closed);
  await assert.rejects(limiter.ping(), closed);
});

test("limiters with the same memory store share its counts", async () => {
  const store = memoryStore();
  const policies = { login: { limits: [fixedWindow({ limit: 2, window: "1d" })] } };
  const nodes = [createLimiter({ store, policies }), createLimiter({ store, policies })];

  const decisions = await Promise.all(
    [0, 1, 0, 1].map((node) => nodes[node]!.check({ policy: "login", key: "a" })),
  );

  assert.deepEqual(
    decisions.map(({ allowed }) => allowed),
    [true, true, false, false],
  );

  await nodes[0]!.close();
  assert.equal((await nodes[1]!.peek({ policy: "login", key: "a" })).allowed, false);
});

test("if a policy is rejected, the policies before it leave nothing running", async () => {
  const limits = [tokenBucket({ capacity: 1, refill: "1/s" })];
  let transportCloses = 0;
  const transport = {
    address: "a",
    open: () => undefined,
    send: () => undefined,
    members: () => [],
    close: () => {
      transportCloses += 1;
    },
  };

  // "api" starts gossip before "wrong" is rejected.
  const policies = { api: { limits }, wrong: { limits: [] } };
  const create = () =>
    createLimiter({
      policies,
      coordination: "gossip",
      gossip: gossip({ transport, secret: false }),
    });

  assert.throws(create, { code: "INVALID_OPTION", field: "policies.wrong.limits" });
  await settled();
  assert.equal(transportCloses, 1, "it left, and gossips no more");
});

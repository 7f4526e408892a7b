// The gRPC service over a real limiter. The policy "api" is a bucket of 100 that regains one unit a year. "login" has
// two windows of a century: "short" allows 2, and "long" 5. Protobuf leaves out fields that are false or 0, and
// withDefaults() puts them back, as a client does.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { slidingWindow, TidegateError } from "tidegate";
import { test } from "vitest";
import {
  createManualStore,
  PATIENT_POLICIES,
  startTestService,
  until,
  withDefaults,
} from "../../service-support.ts";

const CENTURY_MS = 36_500 * 86_400_000;
const YEAR_MS = 365 * 86_400_000;

test("CheckLimit takes the cost, and a denial is a normal response", async (context) => {
  const { grpc } = await startTestService(context);
  const request = { policy: "api", key: "a", cost: 60 };

  const allowedReply = withDefaults(await grpc.call("CheckLimit", request));
  assert.deepEqual(allowedReply, {
    allowed: true,
    policy: "api",
    key: "a",
    limit_name: "api",
    limit: 100,
    remaining: 40,
    retry_after_ms: 0,
    reset_after_ms: 60 * YEAR_MS,
    delay_ms: 0,
    soft: false,
    near_limit: false,
    shadow: false,
    source: "local",
  });

  // One unit is missing, and takes a year to return.
  const denied = withDefaults(await grpc.call("CheckLimit", { ...request, cost: 41 }));
  assert.equal(denied.allowed, false);
  assert.equal(denied.remaining, 40);
  assert.ok(Math.abs((denied.retry_after_ms as number) - YEAR_MS) < 60_000);
});

test("a missing cost is 1, a cost of 0 takes nothing, a cost above the limit has no retry time", async (context) => {
  const { grpc } = await startTestService(context);
  const remaining = async (request: object) => {
    return withDefaults(await grpc.call("CheckLimit", request)).remaining;
  };

  assert.equal(await remaining({ policy: "api", key: "a" }), 99);
  assert.equal(await remaining({ policy: "api", key: "a", cost: 0 }), 99);
  assert.equal(await remaining({ policy: "api", key: "a", cost: 9 }), 90);

  const aboveLimit = withDefaults(
    await grpc.call("CheckLimit", { policy: "api", key: "a", cost: 101 }),
  );
  assert.equal(aboveLimit.allowed, false);
  assert.ok(!("retry_after_ms" in aboveLimit));
  assert.equal(aboveLimit.remaining, 90);
});

test("the decision names its limit", async (context) => {
  const { grpc } = await startTestService(context);
  const request = { policy: "login", key: "a", cost: 2 };

  const allowedReply = withDefaults(await grpc.call("CheckLimit", request));
  assert.equal(allowedReply.limit_name, "short");
  assert.equal(allowedReply.limit, 2);

  const denied = withDefaults(await grpc.call("CheckLimit", request));
  assert.equal(denied.allowed, false);
  assert.ok((denied.reset_after_ms as number) <= CENTURY_MS);
});

test("GetStatus returns the same decision as CheckLimit and takes nothing", async (context) => {
  const { grpc } = await startTestService(context);
  await grpc.call("CheckLimit", { policy: "login", key: "a" });

  for (let peeked = 0; peeked < 3; peeked += 1) {
    const answer = withDefaults(await grpc.call("GetStatus", { policy: "login", key: "a" }));
    assert.equal(answer.allowed, true);
    assert.equal(answer.remaining, 1);
  }

  const tooMuch = withDefaults(
    await grpc.call("GetStatus", { policy: "login", key: "a", cost: 2 }),
  );
  assert.equal(tooMuch.allowed, false);
});

test("CheckLimits decides each request on its own, in order", async (context) => {
  const { grpc } = await startTestService(context);

  const { decisions } = (await grpc.call("CheckLimits", {
    requests: [
      { policy: "login", key: "a", cost: 2 },
      { policy: "login", key: "a" },
      { policy: "api", key: "a", cost: 40 },
      { policy: "login", key: "b" },
    ],
  })) as { decisions: Record<string, unknown>[] };

  const summaries = decisions.map(withDefaults).map(({ policy, key, allowed, remaining }) => {
    return { policy, key, allowed, remaining };
  });
  assert.deepEqual(summaries, [
    { policy: "login", key: "a", allowed: true, remaining: 0 },
    { policy: "login", key: "a", allowed: false, remaining: 0 },
    { policy: "api", key: "a", allowed: true, remaining: 60 },
    { policy: "login", key: "b", allowed: true, remaining: 1 },
  ]);

  assert.deepEqual(await grpc.call("CheckLimits", { requests: [] }), {});
});

test("one invalid request fails the batch, is named, and nothing is taken", async (context) => {
  const { grpc } = await startTestService(context);
  const valid = { policy: "login", key: "a" };
  const cases: readonly (readonly [invalid: object, code: status, details: string])[] = [
    [
      { policy: "api", key: "" },
      status.INVALID_ARGUMENT,
      'requests[1].key must be a string of 1 to 65536 characters, got ""',
    ],
    [
      { policy: "api", key: "a", cost: 1e15 },
      status.INVALID_ARGUMENT,
      "requests[1].cost must be a whole number from 0 to 999999999999999, got 1000000000000000",
    ],
    [
      { policy: "apj", key: "a" },
      status.NOT_FOUND,
      'requests[1].policy: unknown policy "apj" of this limiter; did you mean "api"?',
    ],
  ];

  for (const [invalid, code, details] of cases) {
    const call = grpc.call("CheckLimits", { requests: [valid, invalid, valid] });
    await assert.rejects(call, { code, details });
  }

  const after = withDefaults(await grpc.call("GetStatus", valid));
  assert.equal(after.remaining, 2);
});

test("a batch of more than 1,000 is rejected", async (context) => {
  const { grpc } = await startTestService(context);
  const requests = Array.from({ length: 1_001 }, (_, index) => ({
    policy: "api",
    key: `${index}`,
  }));

  await assert.rejects(grpc.call("CheckLimits", { requests }), {
    code: status.INVALID_ARGUMENT,
    details: "requests must be at most 1000, got 1001",
  });

  const largest = await grpc.call("CheckLimits", { requests: requests.slice(1) });
  assert.equal((largest.decisions as unknown[]).length, 1_000);
});

test("money in billionths: costs and limits above 2^32 are exact over gRPC and HTTP", async (context) => {
  const dollars = (count: number) => count * 1_000_000_000;
  const limits = [slidingWindow({ limit: dollars(900_000), window: `${CENTURY_MS}ms` })];
  const { grpc, http } = await startTestService(context, { policies: { money: { limits } } });
  const asked = { policy: "money", key: "org:7" };

  const allowedReply = await grpc.call("CheckLimit", { ...asked, cost: dollars(12) + 1 });
  assert.equal(Number(allowedReply.remaining), dollars(899_988) - 1);

  const { json } = await http("POST", "/v1/check", { ...asked, cost: dollars(899_988) - 1 });
  assert.partialDeepStrictEqual(json, { allowed: true, remaining: 0 });
});

test("the error names the invalid field", async (context) => {
  const { grpc } = await startTestService(context);
  const cases: readonly (readonly [request: object, code: status, details: RegExp])[] = [
    [{ policy: "api" }, status.INVALID_ARGUMENT, /^key must be a string of 1 to 65536/],
    [{ policy: "api", key: "k".repeat(65_537) }, status.INVALID_ARGUMENT, /^key must be .* 65537/],
    [{ policy: "api", key: "a", cost: -1 }, status.INVALID_ARGUMENT, /^cost must be/],
    [{ policy: "nope", key: "a" }, status.NOT_FOUND, /^unknown policy "nope"/],
    [{ key: "a" }, status.INVALID_ARGUMENT, /^policy must be set, because/],
    [{ policy: "__proto__", key: "a" }, status.NOT_FOUND, /^unknown policy "__proto__"/],
  ];

  for (const method of ["CheckLimit", "GetStatus"]) {
    for (const [request, code, details] of cases) {
      await assert.rejects(grpc.call(method, request), { code, details });
    }
  }
});

test("unreadable bytes are an INVALID_ARGUMENT with a reason", async (context) => {
  const { grpc } = await startTestService(context);
  // Field 1 announces nine bytes, and has one.
  const cutOff = Buffer.from([0x0a, 9, 1]);
  // A batch with one request, whose key is the bytes C3 28.
  const keyNotInUtf8 = Buffer.from([0x0a, 4, 0x12, 2, 0xc3, 0x28]);

  await assert.rejects(grpc.callBytes("CheckLimit", cutOff), {
    code: status.INVALID_ARGUMENT,
    details: /^the message cannot be decoded: index out of range/,
  });
  await assert.rejects(grpc.callBytes("CheckLimits", keyNotInUtf8), {
    code: status.INVALID_ARGUMENT,
    details: /^the message cannot be decoded: .*utf-8/,
  });
});

test("a store outage is no error; an unexpected failure is INTERNAL without details", async (context) => {
  const store = createManualStore();
  const { grpc, log } = await startTestService(context, { policies: PATIENT_POLICIES }, { store });
  /** Sends a check, and lets the store fail it with this error. */
  const failWith = async (error: unknown) => {
    const call = grpc.call("CheckLimit", { policy: "api", key: "a" });
    // The call may be rejected before the test awaits it.
    call.catch(() => undefined);
    await until(() => store.waiting.length > 0);
    store.waiting.shift()!.fail(error);
    return call;
  };

  const outage = await failWith(new TidegateError("STORE_UNAVAILABLE", "secret-host refused"));
  assert.partialDeepStrictEqual(outage, { allowed: true, source: "fallback" });

  await assert.rejects(failWith(new TidegateError("LIMITER_CLOSED", "closed")), {
    code: status.UNAVAILABLE,
    details: "The service is stopping; try another node.",
  });
  assert.equal(log.lines.filter(({ level }) => level === "error").length, 0);

  // The log gets the cause, but only once for the three calls.
  const secret = new Error("secret-host: assertion failed");
  for (let times = 0; times < 3; times += 1) {
    await assert.rejects(failWith(secret), {
      code: status.INTERNAL,
      details: "Internal error; see the service's log for the cause.",
    });
  }
  const errors = log.lines.filter(({ level }) => level === "error");
  assert.deepEqual(
    errors.map(({ fields }) => fields),
    [{ err: secret, leftOut: 0 }],
  );
});

test("a method that does not exist is UNIMPLEMENTED", async (context) => {
  const { grpc } = await startTestService(context);
  await assert.rejects(grpc.callBytes("Nope", Buffer.alloc(0)), { code: status.UNIMPLEMENTED });
});

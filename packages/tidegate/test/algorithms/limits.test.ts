// A limit is plain data: a factory such as tokenBucket() returns its options with the name of the algorithm. So a
// "literal", the same object written by hand or read from JSON, must work wherever a limit does. The table ALGORITHMS
// describes the options of each algorithm, and must agree with the validation.

import assert from "node:assert/strict";
import { burst, createLimiter, type Limit, manualClock, tokenBucket } from "tidegate";
import { ALGORITHMS, createPolicy, describeLimit, validateLimit } from "tidegate/internal/options";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { limitArbitraries } from "../support/any-limit.ts";

const BURST = { rate: "100/s", upTo: "150/s", for: "5s" };

test("a factory returns its options with the algorithm, and JSON keeps them", async () => {
  const options = { capacity: 100, refill: "10/s" };
  assert.deepEqual(tokenBucket(options), { algorithm: "token-bucket", ...options });

  // Policies with the same limits have the same identity.
  const identityOf = (limit: Limit) => createPolicy("api", { limits: [limit] }).identity;
  await fc.assert(
    fc.property(fc.oneof(...Object.values(limitArbitraries())), (limit) => {
      assert.equal(identityOf(JSON.parse(JSON.stringify(limit))), identityOf(limit));
    }),
  );
});

test("a literal works in a policy, an override, a plan, a request and setPolicy", async () => {
  const perMinute = (limit: number): Limit[] => [
    { algorithm: "fixed-window", limit, window: "1m" },
  ];
  const api = {
    limits: perMinute(1),
    plans: { pro: perMinute(2) },
    overrides: [{ key: "vip", limits: perMinute(3) }],
  };
  const limiter = createLimiter({ policies: { api }, defaultPolicy: "api", clock: manualClock() });

  assert.equal((await limiter.check({ key: "a" })).limit, 1);
  assert.equal((await limiter.check({ key: "b", plan: "pro" })).limit, 2);
  assert.equal((await limiter.check({ key: "vip" })).limit, 3);
  assert.equal((await limiter.check({ key: "a", limits: perMinute(4) })).limit, 4);

  limiter.setPolicy("api", { limits: perMinute(5) });
  assert.equal((await limiter.check({ key: "a" })).limit, 5);
});

test("a literal burst is two token buckets, which both count towards the maximum", () => {
  const literal: Limit = { algorithm: "burst", ...BURST };
  assert.deepEqual(validateLimit(literal), burst(BURST));

  const policyOf = (limits: Limit[]) => createPolicy("api", { limits });
  assert.equal(policyOf([literal]).identity, policyOf(burst(BURST)).identity);
  assert.throws(() => policyOf(new Array(5).fill(literal)), {
    message:
      "policies.api.limits must be a list of 1 to 8 limits, got 10 of them, because a burst counts as two",
  });
});

test("a wrong literal is rejected with its whole path", () => {
  const table: [limit: object, field: string, message: RegExp][] = [
    [{ algorithm: "token-buckt" }, "algorithm", /; did you mean token-bucket\?$/],
    [{ algorithm: "constructor" }, "algorithm", /must be token-bucket, /],
    [{ algorithm: "token-bucket", capacity: 1 }, "refill", /must be a rate .*, got nothing$/],
    [{ algorithm: "concurrency", limit: 1, tll: 1 }, "tll", /of policies.api.limits\[0\]; did/],
    [{ algorithm: "burst", ...BURST, upTo: "1/s" }, "upTo", /must be a rate above 100\/s/],
  ];

  for (const [limit, name, message] of table) {
    const field = `policies.api.limits[0].${name}`;
    assert.throws(() => createPolicy("api", { limits: [limit as Limit] }), { field, message });
  }
});

for (const [algorithm, { options }] of Object.entries(ALGORITHMS)) {
  test(`${algorithm}: the examples make a limit, and exactly the required options are needed`, () => {
    const examples = Object.entries(options).map(([name, { example }]) => [name, example]);
    const limit = { algorithm, ...Object.fromEntries(examples) };
    // A description begins with a number, or with "about" or "burst of" before it.
    assert.match(describeLimit(limit), /^(about |burst of )?\d/);

    for (const [field, { required, min, max }] of Object.entries(options)) {
      const validateWith = (value: unknown) => validateLimit({ ...limit, [field]: value });
      if (required) assert.throws(() => validateWith(undefined), { field });
      else validateWith(undefined);

      if (min !== undefined) assert.throws(() => validateWith(min - 1), { field });
      if (max !== undefined) assert.throws(() => validateWith(max + 1), { field });
    }
  });
}

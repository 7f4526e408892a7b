// The option `defaultPolicy` names the policy for requests that have none, or an unknown one. They share its counts and
// its overrides.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../../support/test-limiter.ts";

const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];

const TWO_POLICIES = {
  api: { limits: hourly(10), overrides: [{ key: "vip", limits: hourly(20) }] },
  web: { limits: hourly(5) },
};

test("requests for an unknown policy go to the default policy, with its overrides", async () => {
  const { limiter } = createTestLimiter(TWO_POLICIES, { defaultPolicy: "api" });

  assert.equal((await limiter.check({ key: "a" })).remaining, 9);
  assert.equal((await limiter.check({ policy: "nowhere", key: "a" })).remaining, 8);
  assert.equal((await limiter.check({ policy: "api", key: "a" })).remaining, 7, "the same count");
  assert.equal((await limiter.check({ policy: "web", key: "a" })).remaining, 4);
  assert.equal((await limiter.check({ key: "vip" })).remaining, 19);
  assert.equal((await limiter.peek({ key: "a" })).policy, "api", "the answer says which");

  assert.equal(limiter.describe("nowhere", "vip").limits[0]?.limit, 20);
  assert.throws(() => limiter.describe("nowhere"), { code: "UNKNOWN_POLICY" });

  await limiter.reset({ key: "a" });
  assert.equal((await limiter.peek({ key: "a" })).remaining, 10);
});

test("a policy that is no string is rejected in spite of a default policy", async () => {
  const { limiter } = createTestLimiter(TWO_POLICIES, { defaultPolicy: "api" });

  for (const policy of [null, 5, {}] as never[]) {
    await assert.rejects(limiter.check({ policy, key: "a" }), {
      code: "INVALID_REQUEST",
      field: "policy",
    });
  }
});

test("the default policy must exist", () => {
  assert.throws(() => createTestLimiter(TWO_POLICIES, { defaultPolicy: "apu" }), {
    code: "INVALID_OPTION",
    field: "defaultPolicy",
    message: /must be the name of a policy \("api", "web"\), got "apu"/,
  });
});

// An override gives the keys that match a pattern other limits, a plan or a block. setOverride() changes one override
// while the limiter runs, and `undefined` removes it. The policy has a bucket of 2 units, and its plan "pro" one of 5.
// The clock is manual.

import assert from "node:assert/strict";
import { createLimiter, manualClock, type PolicyOptions, tokenBucket } from "tidegate";
import { contextOf } from "tidegate/internal";
import { compilePolicy } from "tidegate/internal/options";
import { test } from "vitest";

const bucket = (capacity: number, unit?: string) => [
  tokenBucket({ capacity, refill: "1/h", ...(unit && { unit }) }),
];
const API = { limits: bucket(2), plans: { pro: bucket(5) } };

function setUp(options: Partial<PolicyOptions> = {}) {
  const clock = manualClock();
  const limiter = createLimiter({ clock, policies: { api: { ...API, ...options } } });
  const check = (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!;
  return { clock, limiter, check, timeAfterMs: (ms: number) => clock.now() / 1_000 + ms };
}

test("an override applies at once to its keys only, until it is removed", () => {
  const { limiter, check } = setUp();
  check("vip-1");

  limiter.setOverride("api", { pattern: "vip-*" }, { plan: "pro" });
  // The unit taken before the override still counts: 5 - 2.
  assert.equal(check("vip-1").remaining, 3);
  assert.equal(check("other").limit, 2);

  limiter.setOverride("api", { pattern: "vip-*" }, undefined);
  assert.equal(check("vip-2").limit, 2);
});

test("a dry run and a wrong override change nothing", () => {
  const { limiter, check } = setUp({ overrides: [{ key: "a", plan: "pro" }] });

  limiter.setOverride("api", "a", { blocked: true }, { dryRun: true });
  for (const dryRun of [true, false]) {
    assert.throws(() => limiter.setOverride("api", "a", { plan: "gold" }, { dryRun }), {
      field: "policies.api.overrides.a.plan",
    });
    // This range is wrong because it has bits set beyond its prefix.
    const pattern = "10.0.0.1/8";
    assert.throws(() => limiter.setOverride("api", { pattern }, { blocked: true }, { dryRun }));
  }

  assert.partialDeepStrictEqual(check("a"), { allowed: true, limit: 5 });
});

test("a plan applies from the instant at which a block ends", () => {
  const { clock, limiter, check, timeAfterMs } = setUp();
  limiter.setOverride("api", "a", [{ blocked: true, until: timeAfterMs(500) }, { plan: "pro" }]);
  assert.partialDeepStrictEqual(check("a", 3), { allowed: false, retryAfterMs: 500 });

  clock.advanceMs(500);
  assert.partialDeepStrictEqual(check("a", 3), { allowed: true, limit: 5 });
});

test("no override makes the limiter compile a policy again", () => {
  const { limiter } = setUp();
  const before = limiter.describe("api");

  limiter.setOverride("api", "b", { limits: bucket(3) });
  limiter.setOverride("api", "c", { plan: "pro" });
  limiter.setOverride("api", "d", { limits: bucket(3, "tokens"), only: true });

  assert.equal(limiter.describe("api"), before);
});

test("the error for an override that is no object shows the given value", () => {
  const { limiter } = setUp();
  for (const value of ["pro", 5, null]) {
    assert.throws(() => limiter.setOverride("api", "a", value as never), {
      code: "INVALID_OPTION",
      message: `override must be an object such as { plan: "pro" }, or undefined, got ${JSON.stringify(value)}`,
    });
  }
});

test("a reset clears a unit that only a removed override had", async () => {
  const { limiter, check } = setUp();
  const tokens = { limits: bucket(3, "tokens"), only: true };
  limiter.setOverride("api", "a", tokens);
  check("a", 3);

  limiter.setOverride("api", "a", undefined);
  await limiter.reset({ policy: "api", key: "a" });

  limiter.setOverride("api", "a", tokens);
  assert.equal(check("a", 3).allowed, true);
});

test("setPolicy replaces the option, and keeps the overrides of setOverride", () => {
  const { limiter, check } = setUp({ overrides: [{ key: "a", blocked: true }] });
  limiter.setOverride("api", "b", { plan: "pro" });
  assert.throws(() => limiter.setPolicy("api", { limits: bucket(3) }), /overrides\.b\.plan/);

  limiter.setPolicy("api", { ...API, plans: { pro: bucket(7) } });
  assert.equal(check("a").allowed, true);
  assert.equal(check("b").limit, 7);
});

test("overrides that have ended do not pile up", () => {
  const { clock, limiter, timeAfterMs } = setUp();
  // Install a policy that the test has compiled itself, to see the size of its table of overrides.
  const compiled = compilePolicy("api", API, { coordination: "local", region: "" });
  contextOf(limiter).entries.setCompiled("api", compiled);

  for (let index = 0; index < 1_000; index += 1) {
    limiter.setOverride("api", `key-${index}`, { blocked: true, until: timeAfterMs(10) });
    clock.advanceMs(1);
  }

  assert.ok(compiled.overrides.size < 100, `${compiled.overrides.size} overrides`);
});

test("a later change of the caller's object changes no override", () => {
  for (const isOption of [false, true]) {
    const limit = { algorithm: "token-bucket" as const, capacity: 7, refill: "1/d" };
    const blocking = { key: "a", blocked: true, unlimited: false };
    const raising = { key: "b", limits: [limit] };
    const { limiter, check } = setUp(isOption ? { overrides: [blocking] } : {});
    if (!isOption) limiter.setOverride("api", "a", blocking);
    limiter.setOverride("api", "b", raising);

    Object.assign(blocking, { key: "c", blocked: false, unlimited: true });
    limit.capacity = 9;

    assert.equal(check("a").allowed, false);

    limiter.setOverride("api", "a", undefined);
    assert.equal(check("a").allowed, true);

    limiter.setPolicy("api", API);
    assert.equal(check("b").limit, 7);
  }
});

test("a plain key is never a pattern", () => {
  const warnings: string[] = [];
  const limiter = createLimiter({
    policies: { api: API },
    telemetry: { onWarning: ({ code }) => void warnings.push(code) },
  });
  const limitOf = (key: string) => limiter.checkNow({ policy: "api", key, cost: 0 })!.limit;

  limiter.setOverride("api", "a*", { plan: "pro" });
  limiter.setOverride("api", "*", { blocked: true });
  for (const range of ["0.0.0.0/0", "::/0"]) {
    limiter.setOverride("api", range, { plan: "pro" });
    assert.throws(() => limiter.setOverride("api", range, { blocked: true }), /{ pattern }/);
  }
  limiter.setPolicy("api", API);

  assert.deepEqual(["a*", "*", "0.0.0.0/0", "::/0"].map(limitOf), [5, 0, 5, 5]);
  assert.deepEqual(["ada", "10.0.0.1", "2001:db8::/64", "exact(*)"].map(limitOf), [2, 2, 2, 2]);
  assert.deepEqual(warnings, ["TIDEGATE_EXACT_KEY"]);

  limiter.setOverride("api", "*", undefined);
  assert.equal(limitOf("*"), 2);

  // With the option `ipv6Prefix: 56`, this is the key of one client.
  limiter.setOverride("api", "2001:db8:1:100::/56", { blocked: true });
  assert.equal(limitOf("2001:db8:1:100::/56"), 0);
});

// The misuse of attemptLogin(). test/behaviour/integration/login-contract.ts has its promises on every store.

import assert from "node:assert/strict";
import {
  createLimiter,
  type Limiter,
  type LimiterOptions,
  manualClock,
  slidingLog,
} from "tidegate";
import { attemptLogin, type LoginAttempt, loginPolicies } from "tidegate/login";
import { redisStore } from "tidegate/redis";
import { type TestContext, test } from "vitest";

const upTo = (limit: number) => [slidingLog({ limit, window: "1h" })];

function open(t: TestContext, options: Partial<LimiterOptions> = {}): Limiter {
  const policies = loginPolicies({ pair: upTo(1) });
  const limiter = createLimiter({ policies, telemetry: { onWarning() {} }, ...options });
  t.onTestFinished(() => limiter.close());
  return limiter;
}

/** By default, Ada sends a wrong password. */
function logIn(limiter: Limiter, more: Partial<LoginAttempt> = {}) {
  const ada = { account: "ada", ip: "203.0.113.9", verify: () => false };
  return attemptLogin({ limiter, maxWait: 0, ...ada, ...more });
}

const outcomeOf = async (...args: Parameters<typeof logIn>) => (await logIn(...args)).outcome;

test.for([
  ["ip", undefined],
  ["ip", ""],
  ["ip", "undefined"],
  ["ip", "192.0.2.1, 203.0.113.9"],
  ["ip", ["192.0.2.1"]],
  ["account", undefined],
  ["account", ["ada"]],
  ["unlocks", "1:a"],
  ["unlocks", -1],
  ["unlocks", Number.NaN],
  ["verify", true],
  ["prefix", ""],
  ["limiter", undefined],
  ["unlock", 1],
] as const)("rejects %s: %j, and verifies nothing", async ([field, value], t) => {
  await assert.rejects(logIn(open(t), { verify: assert.fail, [field]: value }), { field });
});

test.for([
  ["2001:db8:1:2::1", "2001:db8:1:2::2"],
  ["2001:db8:1:2::1", "2001:db8:1:2::/64"],
  ["192.0.2.1", "::ffff:192.0.2.1"],
  ["192.0.2.1:4000", "192.0.2.1:4001"],
] as const)("%s and %s are one client", async ([first, second], t) => {
  const limiter = open(t);
  assert.equal(await outcomeOf(limiter, { ip: first }), "wrong");
  assert.equal(await outcomeOf(limiter, { ip: second }), "locked");
});

test("no name shares the count of another account", async (t) => {
  const limiter = open(t, { policies: loginPolicies({ account: upTo(1) }) });
  const long = "x".repeat(300);
  for (const account of ["ada", "0:ada", "1:ada", "1ada", "a*", "*", "", `${long}a`, `${long}b`]) {
    for (const unlocks of [0, 1, 11]) {
      assert.equal(await outcomeOf(limiter, { account, unlocks }), "wrong");
    }
  }
});

test("a very long name is counted like any other", async (t) => {
  const limiter = open(t);
  const account = "a".repeat(70_000);

  assert.equal(await outcomeOf(limiter, { account }), "wrong");
  assert.equal(await outcomeOf(limiter, { account }), "locked");
});

test("a right password is given back even if that takes minutes", async (t) => {
  const clock = manualClock();
  const limiter = open(t, { clock });
  function verify(): boolean {
    clock.advanceMs(10 * 60_000);
    return true;
  }

  assert.equal(await outcomeOf(limiter, { verify }), "right");
  assert.equal(await outcomeOf(limiter), "wrong");
});

test("the default policy does not stand in for a missing one", async (t) => {
  const { "login-account": _, ...others } = loginPolicies();
  for (const limit of [1_000, 0]) {
    const policies = { ...others, api: { limits: upTo(limit) } };
    const limiter = open(t, { policies, defaultPolicy: "api" });
    await assert.rejects(logIn(limiter, { verify: assert.fail }), { code: "UNKNOWN_POLICY" });
  }
});

test("an unknown policy inside verify keeps its own error", async (t) => {
  const limiter = open(t);
  const verify = async () => (await limiter.check({ policy: "mail", key: "ada" })).allowed;
  await assert.rejects(logIn(limiter, { verify }), /unknown policy "mail"/);
});

test("the error for a wrong kind of answer does not show its value", async (t) => {
  await assert.rejects(
    logIn(open(t), { verify: () => "a hash" as never }),
    /verify must return true or false, got string;/,
  );
});

test("a failed settlement hides neither a login nor the error of verify", async (t) => {
  const limiter = { ...open(t), settle: () => Promise.reject(new Error("cannot settle")) };
  assert.equal(await outcomeOf(limiter, { verify: () => true }), "right");

  const verify = () => Promise.reject(new Error("no database"));
  await assert.rejects(logIn(limiter, { account: "bob", verify }), /no database/);
});

test("an attempt that is still being verified does not lock the whole account", async (t) => {
  const limiter = open(t, { policies: loginPolicies({ account: upTo(1) }) });
  async function verify() {
    const second = await logIn(limiter, { ip: "192.0.2.1" });
    return second.outcome === "locked" && !second.wholeAccount;
  }
  assert.equal(await outcomeOf(limiter, { verify }), "right");
});

test("an account that is blocked for good has no wait", async (t) => {
  const limiter = open(t);
  limiter.setOverride("login-account", "0:ada", { blocked: true });
  const expected = { outcome: "locked", retryAfterMs: null, wholeAccount: true };
  assert.deepEqual(await logIn(limiter), expected);
});

test("a locked account is reported to an IP address that is blocked too", async (t) => {
  const limiter = open(t, { policies: loginPolicies({ account: upTo(1) }) });
  assert.equal(await outcomeOf(limiter, { ip: "192.0.2.1" }), "wrong");
  limiter.setOverride("login-address", "203.0.113.9", { blocked: true });

  const expected = { outcome: "locked", retryAfterMs: null, wholeAccount: true };
  assert.deepEqual(await logIn(limiter), expected);
});

const local = loginPolicies({ onStoreFailure: "local" });
const failOpen = { limits: upTo(50), onStoreFailure: "allow" } as const;

test.for([
  ["by default", loginPolicies(), "unavailable"],
  ["if each process counts alone", local, "wrong"],
  ["if one policy would allow all", { ...local, "login-account": failOpen }, "unavailable"],
] as const)("the outcome in an outage, %s", async ([, policies, expected], t) => {
  const limiter = open(t, { policies, store: redisStore({ url: "redis://127.0.0.1:1" }) });
  assert.equal(await outcomeOf(limiter), expected);
});

test("loginPolicies rejects a misspelt option, and failing open", () => {
  assert.throws(() => loginPolicies({ acount: upTo(1) } as never), /did you mean "account"/);
  assert.throws(() => loginPolicies({ onStoreFailure: "allow" as never }), {
    field: "onStoreFailure",
  });
});

test("loginPolicies gives its settings to all three policies", () => {
  const settings = { onStoreFailure: "share", timeout: "1s", coordination: "central" } as const;
  const found = Object.values(loginPolicies(settings)).map(({ limits: _, ...others }) => others);
  assert.deepEqual(found, [settings, settings, settings]);
});

test("the compiler knows the names of the policies", () => {
  const limiter = createLimiter({
    policies: { ...loginPolicies(), ...loginPolicies({ prefix: "code" }) },
  });
  assert.equal(limiter.describe("code-pair").limits.length, 3);
  // @ts-expect-error: no policy has this name.
  assert.throws(() => limiter.describe("sms-pair"), { code: "UNKNOWN_POLICY" });
  return limiter.close();
});

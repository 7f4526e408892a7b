// The contract of "tidegate/login" on every store, and through a client of the service. Each test has a prefix of its
// own, and spreads its attempts over two limiters, as over the processes of an application.

import assert from "node:assert/strict";
import { type Limiter, type PolicyOptions, slidingLog } from "tidegate";
import {
  attemptLogin,
  type LoginAttempt,
  type LoginPolicyOptions,
  loginPolicies,
} from "tidegate/login";
import { test } from "vitest";

/** Opens a limiter. If it is called again with the same object, both limiters share their counts. */
type Open = (policies: Readonly<Record<string, PolicyOptions>>) => Limiter | Promise<Limiter>;

const MINUTE_MS = 60_000;
const right = async () => true;
const wrong = async () => false;
const upTo = (limit: number, window = "1h") => [slidingLog({ limit, window })];

export function loginContract(open: Open, suite: number): void {
  let loginCount = 0;

  async function openLogin(limits: LoginPolicyOptions = {}, codeLimits: LoginPolicyOptions = {}) {
    loginCount += 1;
    const prefix = `login${suite}-${loginCount}`;
    const codePrefix = `code${suite}-${loginCount}`;
    const policies = {
      ...loginPolicies({ ...limits, prefix }),
      ...loginPolicies({ ...codeLimits, prefix: codePrefix }),
    };
    const limiters = [await open(policies), await open(policies)];

    let attemptCount = 0;
    function logIn(verify: LoginAttempt["verify"], more: Partial<LoginAttempt> = {}) {
      attemptCount += 1;
      const limiter = limiters[attemptCount % 2]!;
      const ada = { account: "ada", ip: "203.0.113.9", maxWait: "50s" };
      return attemptLogin({ limiter, prefix, verify, ...ada, ...more });
    }
    const outcomeOf = async (...args: Parameters<typeof logIn>) => (await logIn(...args)).outcome;
    return { logIn, outcomeOf, prefix, codePrefix, limiter: limiters[0]! };
  }

  test("login: eight right passwords at once all pass, and five of eight wrong ones are verified", async () => {
    const { outcomeOf } = await openLogin();
    const failure = new Error("the database is down");
    let guessCount = 0;
    const guess = () => {
      guessCount += 1;
      return false;
    };

    const failing = () => outcomeOf(() => Promise.reject(failure)).catch((error) => error);
    assert.deepEqual(await eightAtOnce(failing), Array(8).fill(failure));
    assert.deepEqual(await eightAtOnce(() => outcomeOf(right)), Array(8).fill("right"));

    const outcomes = await eightAtOnce(() => outcomeOf(guess));
    assert.deepEqual(outcomes, [...Array(3).fill("locked"), ...Array(5).fill("wrong")]);
    assert.equal(guessCount, 5);
  });

  test("login: a lockout names its wait, spares other clients, and ends with an unlock", async () => {
    const { logIn, outcomeOf } = await openLogin({ pair: upTo(2) });
    assert.equal(await outcomeOf(wrong), "wrong");
    assert.equal(await outcomeOf(right), "right");
    assert.equal(await outcomeOf(wrong, { account: " Ada " }), "wrong");

    const result = await logIn(right);
    assert.ok(result.outcome === "locked", "a right password has cleared no failure");
    assert.equal(result.wholeAccount, false);
    assert.ok(result.retryAfterMs! > 30 * MINUTE_MS);

    assert.equal(await outcomeOf(right, { ip: "192.0.2.1" }), "right");
    assert.equal(await outcomeOf(right, { account: "bob" }), "right");
    assert.equal(await outcomeOf(right, { unlocks: 1 }), "right");
  });

  test("login: an IP address that tries many accounts is locked out, also after an unlock", async () => {
    const { outcomeOf } = await openLogin({ address: upTo(2) });
    for (const account of ["bob", "eve"])
      assert.equal(await outcomeOf(wrong, { account }), "wrong");

    assert.equal(await outcomeOf(right, { unlocks: 1 }), "locked");
    assert.equal(await outcomeOf(right, { ip: "192.0.2.1" }), "right");
  });

  test("login: a locked account is reported, even if the IP address is locked out too", async () => {
    const { logIn, outcomeOf } = await openLogin({ pair: upTo(1), account: upTo(2, "1d") });
    assert.equal(await outcomeOf(wrong), "wrong");
    assert.equal(await outcomeOf(wrong, { ip: "192.0.2.1" }), "wrong");

    for (const ip of ["203.0.113.9", "192.0.2.2"]) {
      const result = await logIn(right, { ip });
      assert.ok(result.outcome === "locked" && result.wholeAccount, ip);
      assert.ok(result.retryAfterMs! > 60 * MINUTE_MS, ip);
    }
  });

  test("login: codes have their own counts, and changing the IP address gives no more guesses", async () => {
    const { outcomeOf, codePrefix: prefix } = await openLogin({}, { account: upTo(3) });

    const outcomes = await eightAtOnce((index) =>
      outcomeOf(wrong, { prefix, ip: `192.0.2.${index}` }),
    );
    assert.deepEqual(outcomes, [...Array(5).fill("locked"), ...Array(3).fill("wrong")]);

    assert.equal(await outcomeOf(right), "right");
    assert.equal(await outcomeOf(right, { prefix }), "locked");
  });

  test("login: an answer other than true or false is counted, and is no login", async () => {
    const { outcomeOf } = await openLogin();
    for (const answer of [{ isValid: false }, "false", 1, undefined, null]) {
      const attempt = outcomeOf(async () => answer as never);
      await assert.rejects(attempt, { code: "INVALID_REQUEST", field: "verify" });
    }
    assert.equal(await outcomeOf(right), "locked");
  });

  test("login: an account is counted under its hash, and not under its name", async () => {
    const { outcomeOf, limiter, prefix } = await openLogin();
    const usedOf = async (policy: string, key: string) =>
      (await limiter.usage({ policy: `${prefix}-${policy}`, key })).limits[0]!.used;

    assert.equal(await outcomeOf(wrong), "wrong");

    assert.equal(await usedOf("account", "0:ad:N-lV0jWeJxtmaf31"), 1);
    assert.equal(await usedOf("pair", "203.0.113.9 0:ad:N-lV0jWeJxtmaf31"), 1);
    assert.equal(await usedOf("account", "0:ada"), 0);
    assert.equal(await usedOf("pair", "203.0.113.9 0:ada"), 0);
  });

  test("login: the guesses that version 0.1 has counted under the name still count", async () => {
    const { logIn, outcomeOf, limiter, prefix } = await openLogin({ account: upTo(6) });
    await limiter.check({ policy: `${prefix}-pair`, key: "203.0.113.9 0:ada", cost: 3 });
    await limiter.check({ policy: `${prefix}-account`, key: "0:ada", cost: 3 });

    const outcomes = await eightAtOnce(() => outcomeOf(wrong));
    assert.deepEqual(outcomes, [...Array(6).fill("locked"), "wrong", "wrong"]);

    assert.equal(await outcomeOf(wrong, { ip: "192.0.2.1" }), "wrong");
    assert.partialDeepStrictEqual(await logIn(right, { ip: "192.0.2.2" }), { wholeAccount: true });
  });

  test("login: missing policies are an error that names the remedy", async () => {
    const { logIn } = await openLogin();
    await assert.rejects(logIn(assert.fail, { prefix: "other" }), {
      code: "UNKNOWN_POLICY",
      message: /"other-pair".*add loginPolicies\(\)/,
    });
  });
}

/** Returns the results in alphabetical order. */
async function eightAtOnce<Result>(attempt: (index: number) => Promise<Result>) {
  const results = await Promise.all(Array.from({ length: 8 }, (_, index) => attempt(index)));
  return results.sort();
}

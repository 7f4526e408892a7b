// Runs the code of docs/recipes/login.md, over hours and on several nodes. Its `logIn` counts only wrong passwords, and
// allows an address 5 for an account in 15 minutes, 10 in 2 hours and 15 in a day. It returns 200, 401 for a wrong
// password, 429 for a lockout, or 503 if the store fails. The tests turn an error of the password check into 500.

import assert from "node:assert/strict";
import { stripTypeScriptTypes } from "node:module";
import {
  type Clock,
  createLimiter,
  isCounted,
  type LimiterOptions,
  manualClock,
  slidingLog,
} from "tidegate";
import { attemptLogin, type LoginAttempt, loginPolicies } from "tidegate/login";
import { redisStore } from "tidegate/redis";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { type TestContext, test } from "vitest";
import { parse } from "yaml";

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

const blocks = codeBlocks("docs/recipes/login.md");
/** Turns a block into the body of a function, which takes the block's imports as parameters. */
const toFunctionBody = (code: string) => stripTypeScriptTypes(code.replace(/^import .*/gm, ""));
const recipe = toFunctionBody(blocks[0]!.code);

const rightPassword = async () => true;
const wrongPassword = async () => false;

/**
 * Runs the recipe with `more` options for its limiter, in memory unless they have a store. Returns a function that
 * logs in, and gives the status. On a busy machine, an attempt may wait longer for its turn than the default allows.
 */
function startNode(t: TestContext, more: Partial<LimiterOptions>, maxWait = "50s") {
  const imports = {
    createLimiter: ({ policies }: LimiterOptions) => createLimiter({ policies, ...more }),
    attemptLogin: (attempt: LoginAttempt) => attemptLogin({ ...attempt, maxWait }),
    loginPolicies,
    redisStore: () => undefined,
  };
  const load = new Function(...Object.keys(imports), `${recipe}; return { limiter, logIn };`);
  const { limiter, logIn } = load(...Object.values(imports));
  t.onTestFinished(() => limiter.close());
  return (verify: () => Promise<boolean>): Promise<number> =>
    logIn("a*", "203.0.113.9", verify).catch(() => 500);
}

test("the policies for the service are those of loginPolicies()", () => {
  const yaml = blocks.find(({ code }) => code.startsWith("policies:"))!;
  assert.deepEqual(parse(yaml.code), { policies: loginPolicies() });
});

test("the lockouts end 15 minutes, 2 hours and a day after the first wrong password", async (t) => {
  const clock = manualClock();
  const logIn = startNode(t, { clock });

  // Each lockout is measured from the end of the one before.
  for (const minutes of [15, 120 - 15, 1_440 - 120]) {
    for (let guess = 1; guess <= 5; guess += 1) assert.equal(await logIn(wrongPassword), 401);
    clock.advanceMs(MINUTE_MS * (minutes - 1));
    assert.equal(await logIn(rightPassword), 429);
    clock.advanceMs(MINUTE_MS + 1);
    assert.equal(await logIn(rightPassword), 200);
  }
});

test("an outage is no lockout", async (t) => {
  const logIn = startNode(
    t,
    { store: redisStore({ url: "redis://127.0.0.1:1" }), telemetry: { onWarning() {} } },
    "1ms",
  );
  assert.equal(await logIn(rightPassword), 503);
});

test("three nodes verify five wrong passwords, also among correct ones", {
  skip: withoutRedis,
}, async (t) => {
  t.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const nodes = [1, 2, 3].map(() => startNode(t, { store: redisStore({ url: redis.url }) }));
  /** Starts logins at once. They take the nodes in turn, and likewise the password checks. */
  const atOnce = (length: number, ...checks: (typeof rightPassword)[]) =>
    Promise.all(
      Array.from({ length }, (_, index) => nodes[index % 3]!(checks[index % checks.length]!)),
    );

  assert.deepEqual(await atOnce(8, () => Promise.reject(new Error("down"))), Array(8).fill(500));
  assert.deepEqual(await atOnce(8, rightPassword), Array(8).fill(200));

  const statuses = await atOnce(60, rightPassword, wrongPassword);
  assert.equal(statuses.filter((status) => status === 401).length, 5);
});

test("a login succeeds if Redis stops during the password check", {
  skip: withoutRedis,
}, async (t) => {
  t.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const logIn = startNode(t, { store: redisStore({ url: redis.url }) });

  assert.equal(await logIn(() => redis.stop().then(rightPassword)), 200);
});

/** Runs the page's last block. Its `check` allows 10 calls a minute, and blocks for 2^N minutes at the Nth offence. */
function loadGrowingBlocks(clock: Clock) {
  const body = `${toFunctionBody(blocks.at(-1)!.code)}; return check;`;
  const load = new Function("createLimiter", "slidingLog", "isCounted", body);
  return load(
    (options: LimiterOptions) => createLimiter({ ...options, clock }),
    slidingLog,
    isCounted,
  );
}

test("a block doubles with each offence, and is short again after a quiet day", async () => {
  const clock = manualClock();
  const check = loadGrowingBlocks(clock);

  for (let day = 0; day < 3; day += 1) {
    for (const minutes of [2, 4, 8, 16]) {
      const flood = await Promise.all(Array.from({ length: 30 }, () => check("eve")));
      assert.equal(flood.filter(({ allowed }) => allowed).length, 10);
      clock.advanceMs(MINUTE_MS * minutes - 1_000);
      assert.equal((await check("eve")).retryAfterMs, 1_000);
      clock.advanceMs(1_000);
    }
    clock.advanceMs(DAY_MS);
  }
});

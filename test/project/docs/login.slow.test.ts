// The code of docs/recipes/login.md, over hours and on several nodes.

import assert from "node:assert/strict";
import { stripTypeScriptTypes } from "node:module";
import { createLimiter, isCounted, type LimiterOptions, manualClock, slidingLog } from "tidegate";
import { redisStore } from "tidegate/redis";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";

// On a busy machine, an attempt may wait longer for its turn.
const recipe = stripTypeScriptTypes(
  codeBlocks("docs/recipes/login.md")[0]!
    .code.replace(/^import .*/, "")
    .replace(': "5s"', ""),
);

// Checks of a password.
const right = async () => true;
const wrong = async () => false;

/** Runs the recipe with `more` options for its limiter. Returns a function that logs in, and gives the status. */
function startNode(t: TestContext, more: Partial<LimiterOptions>, maxWait = "50s") {
  const load = new Function(
    "createLimiter",
    "slidingLog",
    "isCounted",
    "maxWait",
    `${recipe}; return { limiter, logIn };`,
  );
  const { limiter, logIn } = load(
    (options: LimiterOptions) => createLimiter({ ...options, ...more }),
    slidingLog,
    isCounted,
    maxWait,
  );
  t.onTestFinished(() => limiter.close());
  return (verify: () => Promise<boolean>): Promise<number> =>
    logIn({ name: "a*", unlocks: 0 }, "203.0.113.9", verify).catch(() => 500);
}

test("the lockouts end 15 minutes, 2 hours and a day after the first wrong password", async (t) => {
  const clock = manualClock();
  const logIn = startNode(t, { clock });

  for (const minutes of [15, 120 - 15, 1_440 - 120]) {
    for (let guess = 1; guess <= 5; guess += 1) assert.equal(await logIn(wrong), 401);
    clock.advanceMs(60_000 * (minutes - 1));
    assert.equal(await logIn(right), 429);
    clock.advanceMs(60_001);
    assert.equal(await logIn(right), 200);
  }
});

test("an outage is no lockout", async (t) => {
  const logIn = startNode(
    t,
    { store: redisStore({ url: "redis://127.0.0.1:1" }), telemetry: { onWarning() {} } },
    "1ms",
  );
  assert.equal(await logIn(right), 503);
});

test("three nodes verify five wrong passwords, also among correct ones", {
  skip: withoutRedis,
}, async (t) => {
  t.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const nodes = [1, 2, 3].map(() => startNode(t, { store: redisStore({ url: redis.url }) }));
  const atOnce = (length: number, ...checks: (typeof right)[]) =>
    Promise.all(Array.from({ length }, (_, at) => nodes[at % 3]!(checks[at % checks.length]!)));

  assert.deepEqual(await atOnce(8, () => Promise.reject(new Error("down"))), Array(8).fill(500));
  assert.deepEqual(await atOnce(8, right), Array(8).fill(200));

  const statuses = await atOnce(60, right, wrong);
  assert.equal(statuses.filter((status) => status === 401).length, 5);
});

test("a login succeeds if Redis stops during the password check", {
  skip: withoutRedis,
}, async (t) => {
  t.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const logIn = startNode(t, { store: redisStore({ url: redis.url }) });

  assert.equal(await logIn(() => redis.stop().then(right)), 200);
});

test("a block doubles with each offence, and is short again after a quiet day", async () => {
  const { code } = codeBlocks("docs/recipes/login.md").at(-1)!;
  const body = `${stripTypeScriptTypes(code.replace(/^import .*/, ""))}; return check;`;
  const clock = manualClock();
  const create = (options: LimiterOptions) => createLimiter({ ...options, clock });
  const check = new Function("createLimiter", "slidingLog", "isCounted", body)(
    create,
    slidingLog,
    isCounted,
  );

  for (let day = 0; day < 3; day += 1) {
    for (const minutes of [2, 4, 8, 16]) {
      const flood = await Promise.all(Array.from({ length: 30 }, () => check("eve")));
      assert.equal(flood.filter(({ allowed }) => allowed).length, 10);
      clock.advanceMs(60_000 * minutes - 1_000);
      assert.equal((await check("eve")).retryAfterMs, 1_000);
      clock.advanceMs(1_000);
    }
    clock.advanceMs(86_400_000);
  }
});

// Guesses at a locked login, on a real Redis and a real Cluster. The limiters have a manual clock, which decides how
// old their cached answers are.

import assert from "node:assert/strict";
import { type CheckRequest, createLimiter, type Decision, manualClock, slidingLog } from "tidegate";
import { attemptLogin, type LoginAttempt, loginPolicies } from "tidegate/login";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { beforeAll, describe, type TestContext, test, vi } from "vitest";
import { readAttempt } from "../../src/login/login-attempt.ts";
import { BatchSender } from "../../src/stores/redis/batch-sender.ts";

const HOUR_MS = 3_600_000;
const ADA = { account: "ada", ip: "203.0.113.9", verify: () => false };
const policies = loginPolicies({
  pair: [slidingLog({ limit: 2, window: "1h" })],
  account: [slidingLog({ limit: 4, window: "5h" })],
  timeout: "1s",
});

for (const start of [startRedis, startRedisCluster]) {
  describe(start.name, {
    skip: withoutRedis,
    tags: start === startRedis ? [] : ["release"],
  }, () => {
    const scope = suiteScope();
    let url: string;
    let prefixes = 0;
    beforeAll(async () => {
      const server = await start();
      scope.onTestFinished(server.stop);
      url = server.url;
    });

    /** Opens two nodes, and locks Ada's IP address out. */
    async function lockOut(
      context: TestContext,
      options: { cacheDenials?: boolean } = {},
      ofVersion01?: CheckRequest,
    ) {
      prefixes += 1;
      const clock = manualClock();
      const decisions: Decision[] = [];
      const open = () => {
        const store = redisStore({ url, prefix: `p${prefixes}`, ...options });
        const telemetry = { onDecision: (decision: Decision) => void decisions.push(decision) };
        const limiter = createLimiter({ store, policies, clock, telemetry });
        context.onTestFinished(() => limiter.close());
        return limiter;
      };
      const [limiter, other] = [open(), open()];
      if (ofVersion01) await limiter.check(ofVersion01);
      const [pair, , account] = readAttempt({ limiter, ...ADA }).hashed;

      function guess(more: Partial<LoginAttempt> = {}) {
        clock.advanceMs(1);
        return attemptLogin({ limiter, ...ADA, ...more });
      }
      async function lockout() {
        const result = await guess();
        assert.ok(result.outcome === "locked", result.outcome);
        return { ...result, hours: Math.round(result.retryAfterMs! / HOUR_MS) };
      }
      async function lockAccount(through = limiter) {
        for (const ip of ["192.0.2.1", "192.0.2.2"]) await guess({ ip, limiter: through });
        // Also fills the cache, if the other node has made these guesses.
        await lockout();
      }

      await guess();
      await guess();
      await lockout();
      await lockout();
      return { limiter, other, clock, decisions, pair, account, guess, lockout, lockAccount };
    }

    test("a cached lock of the account ends on time", async (context) => {
      const { limiter, other, clock, account, lockout } = await lockOut(context);
      await eventually(async () => {
        await limiter.block(account, "500ms");
        assert.equal((await lockout()).wholeAccount, true);
      });

      await eventually(async () => assert.ok((await other.peek(account)).allowed));
      clock.advanceMs(500);
      assert.equal((await lockout()).wholeAccount, false);
    });

    test("a flood sends nothing, is reported, and sees its wait fall", async (context) => {
      const { guess, lockout, decisions, clock } = await lockOut(context);
      const first = await lockout();
      const sent = vi.spyOn(BatchSender.prototype, "add");
      decisions.length = 0;

      for (let ms = 1; ms <= 200; ms += 1) {
        const retryAfterMs = first.retryAfterMs! - ms;
        assert.deepEqual(await guess(), { outcome: "locked", retryAfterMs, wholeAccount: false });
      }
      assert.equal(sent.mock.calls.length, 0);
      assert.deepEqual(
        decisions.map(({ allowed, policy, source }) => `${allowed} ${policy} ${source}`),
        Array(200).fill("false login-pair cache"),
      );

      // A burst shares the reads of its three keys, and of the two plain ones.
      clock.advanceMs(900);
      await Promise.all(Array.from({ length: 200 }, lockout));
      assert.equal(sent.mock.calls.length, 3);
    });

    test("a lock of the account shows at once, and so does its end", async (context) => {
      const { limiter, account, lockout, lockAccount } = await lockOut(context);
      await lockAccount();
      assert.partialDeepStrictEqual(await lockout(), { wholeAccount: true, hours: 5 });

      await limiter.reset(account);
      assert.partialDeepStrictEqual(await lockout(), { wholeAccount: false, hours: 1 });

      await limiter.block(account, "9h");
      assert.partialDeepStrictEqual(await lockout(), { wholeAccount: true, hours: 9 });
    });

    test("the changes of another node show within 0.9 s", async (context) => {
      const { other, pair, account, clock, guess, lockout, lockAccount } = await lockOut(context);
      await lockAccount(other);
      clock.advanceMs(900);
      assert.partialDeepStrictEqual(await lockout(), { wholeAccount: true, hours: 5 });

      await other.reset(pair);
      await other.reset(account);
      clock.advanceMs(900);
      assert.equal((await guess()).outcome, "wrong");
    });

    for (const way of ["reset", "refund", "unlimited", "limits", "unlocks"] as const) {
      test(`an unlock on this node holds at once: ${way}`, async (context) => {
        const { limiter, pair, guess } = await lockOut(context);
        const limits = [slidingLog({ limit: 9, window: "1h" })];
        if (way === "reset") await limiter.reset(pair);
        if (way === "refund") await limiter.refund(pair);
        if (way === "unlimited") limiter.setOverride(pair.policy, pair.key, { unlimited: true });
        if (way === "limits") limiter.setOverride(pair.policy, pair.key, { limits });

        const unlocks = way === "unlocks" ? 1 : 0;
        assert.equal((await guess({ verify: () => true, unlocks })).outcome, "right");
      });
    }

    test("a lockout under a plain key is cached too, until its reset", async (context) => {
      const plain = { policy: "login-account", key: "0:bob" };
      const { limiter, guess } = await lockOut(context, {}, { ...plain, cost: 4 });
      await guess({ account: "bob" });
      await guess({ account: "bob" });

      const sent = vi.spyOn(BatchSender.prototype, "add");
      assert.partialDeepStrictEqual(await guess({ account: "bob" }), { wholeAccount: true });
      assert.equal(sent.mock.calls.length, 0);

      await limiter.reset(plain);
      assert.equal((await guess({ account: "bob" })).outcome, "wrong");
    });

    test("an attempt waits for a lockout that ends within its maxWait", async (context) => {
      const { limiter, pair, guess } = await lockOut(context);
      const schedule = vi.spyOn(limiter, "schedule");
      const waiting = guess({ maxWait: "2h" });
      await vi.waitFor(() => assert.equal(schedule.mock.calls.length, 1));

      await limiter.reset(pair);
      assert.equal((await waiting).outcome, "wrong");
    });

    test("with cacheDenials: false, every guess asks the store", async (context) => {
      const { other, pair, guess } = await lockOut(context, { cacheDenials: false });
      await other.reset(pair);
      assert.equal((await guess()).outcome, "wrong");
    });
  });
}

// The contract of every store for the calls beyond a plain check: every algorithm, several keys as one request,
// reservations and ids. Permits are in permits-contract.ts. `limiterOf()` opens a limiter with a new policy; its
// `request` names one key, and `left()` reads that key's remaining units. The clock is real, so `limitsOf(n)`, a limit
// of n for each algorithm, and the window AGES return no unit during a run.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, leakyBucket, slidingLog, slidingWindow } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { nameTwins } from "tidegate-test-support/name-twins";
import { patiently } from "tidegate-test-support/patient-policies";
import { test } from "vitest";
import { AGES, limitsOf, type OpenLimiter, policiesOf } from "./contract-policies.ts";
import { idsContract, reservationsContract } from "./reservations-contract.ts";

/** An unlimited key reports this as remaining. */
const UNLIMITED = 999_999_999_999_999;

const DAY_MS = 86_400_000;

type LimiterOf = ReturnType<typeof policiesOf>;

/**
 * Runs the contract of the calls.
 * @param suite separates the policies of stores that share a server.
 */
export function callsContract(open: OpenLimiter, suite: number): void {
  const limiterOf = policiesOf(open, `calls${suite}`);

  decisionsContract(limiterOf);
  listsContract(limiterOf, open);
  chargeDeniedContract(limiterOf);
  reservationsContract(limiterOf);
  idsContract(limiterOf);
  changesContract(limiterOf);
}

function decisionsContract(limiterOf: LimiterOf): void {
  test("unblock and the reset of one limit leave the other counts", async () => {
    for (const limit of limitsOf(20)) {
      const paid = slidingLog({ name: "paid", limit: 100, window: "1d" });
      const { limiter, request } = limiterOf([paid, { ...limit, name: "burst" }]);
      const read = async () => {
        const { blocked, limits } = await limiter.usage(request);
        return { blocked, used: limits.map(({ used }) => used) };
      };

      await limiter.check({ ...request, cost: 20 });
      await limiter.block(request, "1h");
      assert.equal((await limiter.check(request)).allowed, false);

      await limiter.reset(request, { limit: "burst" });
      assert.deepEqual(await read(), { blocked: true, used: [20, 0] });

      await limiter.unblock(request);
      assert.equal((await limiter.check({ ...request, cost: 20 })).allowed, true);
      assert.deepEqual(await read(), { blocked: false, used: [40, 20] });
    }
  });

  test("every algorithm allows exactly its limit under concurrent requests", async () => {
    for (const limit of limitsOf(20)) {
      const { limiter, request } = limiterOf([limit]);

      const decisions = await Promise.all(Array.from({ length: 60 }, () => limiter.check(request)));

      const name = limit.algorithm;
      assert.equal(decisions.filter(({ allowed }) => allowed).length, 20, name);
      assert.deepEqual(
        decisions.slice(0, 20).map(({ remaining }) => remaining),
        Array.from({ length: 20 }, (_, index) => 19 - index),
        name,
      );

      const denied = decisions.at(-1)!;
      assert.ok(denied.retryAfterMs! > 1_000 && denied.resetAfterMs >= denied.retryAfterMs!, name);
      assert.equal((await limiter.check({ ...request, cost: 21 })).retryAfterMs, null);
      assert.equal((await limiter.check({ ...request, cost: 0 })).allowed, true);
    }
  });

  test("every algorithm gives units back in time", async () => {
    const limits = [
      slidingLog({ limit: 1, window: "80ms" }),
      slidingWindow({ limit: 1, window: "50ms" }),
      leakyBucket({ rate: "20/s", queue: 0 }),
      slidingLog({ limit: 1, window: "80ms", soft: false, name: "with" }),
    ];
    for (const limit of limits) {
      const { limiter, request } = limiterOf([limit]);
      await limiter.check(request);
      const denied = await limiter.check(request);
      // On a busy machine, the unit may be back already.
      if (!denied.allowed) assert.ok(denied.retryAfterMs! <= 100, limit.algorithm);
      await eventually(async () => assert.ok((await limiter.check(request)).allowed));
    }
  });

  test("a queue returns each request's waiting time", async () => {
    const { limiter, request } = limiterOf([leakyBucket({ rate: "1/1d", queue: 2 })]);

    const [first, second, third, denied] = await Promise.all(
      [1, 2, 3, 4].map(() => limiter.check(request)),
    );

    assert.equal(first!.delayMs, 0);
    for (const { decision, days } of [
      { decision: second!, days: 1 },
      { decision: third!, days: 2 },
    ]) {
      assert.ok(decision.delayMs > days * DAY_MS - 5_000 && decision.delayMs <= days * DAY_MS);
    }
    assert.partialDeepStrictEqual(denied, { allowed: false, delayMs: 0 });
  });

  test("decisions report soft limits and near limits", async () => {
    const soft = limiterOf([fixedWindow({ limit: 5, window: AGES, soft: true })]);
    const flags: unknown[] = [];
    // A key is near its limit from 80 % on, which is 4 of these 5 units.
    for (const cost of [3, 1, 3]) {
      const decision = await soft.limiter.check({ ...soft.request, cost });
      const { allowed, nearLimit, remaining } = decision;
      flags.push({ allowed, soft: decision.soft, nearLimit, remaining });
    }

    assert.deepEqual(flags, [
      { allowed: true, soft: false, nearLimit: false, remaining: 2 },
      { allowed: true, soft: false, nearLimit: true, remaining: 1 },
      { allowed: true, soft: true, nearLimit: true, remaining: 0 },
    ]);
  });

  test("decisions report shadow mode", async () => {
    const shadow = limiterOf([slidingLog({ limit: 1, window: AGES })], { shadow: true });
    await shadow.limiter.check(shadow.request);

    const beyond = await shadow.limiter.check(shadow.request);
    assert.partialDeepStrictEqual(beyond, { allowed: true, shadow: true });
  });

  test("overrides have their own limits, also in a batch with other keys", async () => {
    const overrides = [
      { key: "log", limits: [slidingLog({ limit: 2, window: AGES })] },
      {
        key: "vip:*",
        limits: [fixedWindow({ limit: 9, window: AGES }), { ...limitsOf(7)[0]!, name: "bucket" }],
      },
      { key: "free", unlimited: true },
    ];
    const { limiter, policy } = limiterOf([fixedWindow({ limit: 1, window: AGES })], { overrides });
    const keys = ["log", "log", "log", "vip:1", "vip:2", "vip:1", "free", "k", "k"];

    const decisions = await limiter.checkEach(keys.map((key) => ({ policy, key })));

    assert.deepEqual(
      decisions.map(({ allowed, remaining }) => (allowed ? remaining : "denied")),
      [1, 0, "denied", 6, 6, 5, UNLIMITED, 0, "denied"],
    );
  });

  test("a blocked key can retry when its block ends, and never with a cost above its limit", async () => {
    const overrides = [
      { key: "late", blocked: true, until: "2100-01-01T00:00Z" },
      { key: "small", blocked: true, until: "2100-01-01T00:00Z" },
      { key: "sm*", limits: [slidingLog({ limit: 2, window: AGES })] },
    ];
    const { limiter, policy } = limiterOf(limitsOf(5).slice(0, 1), { overrides });

    for (const { key, fits } of [
      { key: "late", fits: 5 },
      { key: "small", fits: 2 },
    ]) {
      const request = { policy, key };
      for (const call of ["check", "peek", "reserve"] as const) {
        const ends = await limiter[call]({ ...request, cost: fits });
        assert.partialDeepStrictEqual(ends, { allowed: false, limitName: "blocked" }, call);
        assert.ok(ends.retryAfterMs! > 1_000_000_000, `${call}: ${ends.retryAfterMs}`);
        const never = await limiter[call]({ ...request, cost: fits + 1 });
        assert.partialDeepStrictEqual(never, { allowed: false, retryAfterMs: null }, call);
      }
    }
  });
}

function listsContract(limiterOf: LimiterOf, open: OpenLimiter): void {
  test("several keys as one request: all or nothing, also in different slots", async () => {
    const { limiter, policy, left } = limiterOf(nameTwins(limitsOf(10).slice(0, 3)));
    const log = limiterOf([slidingLog({ limit: 10, window: AGES })]);
    const listLimiter = open({
      [policy]: { limits: nameTwins(limitsOf(10).slice(0, 3)) },
      [log.policy]: { limits: [slidingLog({ limit: 10, window: AGES })] },
    });
    const parts = [..."abcdefgh"].map((key) => ({ policy, key, cost: 3 }));
    // Key "a" is in the list twice, so it pays 3 + 1 of its 10 units.
    const list = [...parts, { ...log.request, cost: 2 }, { ...parts[0]!, cost: 1 }];

    const first = await listLimiter.check(list);
    assert.partialDeepStrictEqual(first, { allowed: true, key: "a", remaining: 6 });

    await limiter.check({ policy, key: "h", cost: 5 });
    const denied = await listLimiter.check(list);
    assert.partialDeepStrictEqual(denied, { allowed: false, key: "h", remaining: 2 });
    const lefts = await Promise.all([..."abcdefgh"].map((key) => left(key)));
    assert.deepEqual(lefts, [6, 7, 7, 7, 7, 7, 7, 2], "nothing is taken from any");
    assert.equal(await log.left(), 8);

    const never = await listLimiter.check([...list, { policy, key: "z", cost: 11 }]);
    assert.partialDeepStrictEqual(never, { key: "z", retryAfterMs: null });
  });

  test("concurrent requests for several keys never exceed a limit, and only allowed ones count", async () => {
    const { limiter, policy, left } = limiterOf([slidingLog({ limit: 12, window: AGES })]);
    const keys = ["a", "b", "c", "d"];

    // Each request leaves out one of the keys, in turn.
    const decisions = await Promise.all(
      Array.from({ length: 60 }, (_, index) => {
        const others = keys.filter((_key, at) => at !== index % 4);
        return limiter.check(others.map((key) => ({ policy, key })));
      }),
    );

    const used = keys.map((_key, at) => {
      return decisions.filter(({ allowed }, index) => allowed && index % 4 !== at).length;
    });

    for (const [at, key] of keys.entries()) {
      assert.ok(used[at]! <= 12, `${used[at]} of ${key}`);
      assert.equal(await left(key), 12 - used[at]!, key);
    }
    assert.ok(used.some((units) => units > 0));
  });

  test("the largest request works: 256 keys of eight logs each, with an id", async () => {
    const logs = Array.from({ length: 8 }, (_, index) => {
      return slidingLog({ limit: 3, window: `${36_500 - index}d`, name: `log${index}` });
    });
    const { limiter, policy, left } = limiterOf(logs);
    const requests = Array.from({ length: 256 }, (_, index) => ({ policy, key: `k${index}` }));

    // The repeated id is charged once, so these use up the limit of 3.
    for (const id of ["1", "1", "2", "3"]) {
      assert.equal((await limiter.check(requests, { id })).allowed, true, id);
    }

    assert.equal((await limiter.check(requests)).allowed, false);
    assert.equal(await left("k0"), 0);
    assert.equal(await left("k255"), 0);
  });
}

function chargeDeniedContract(limiterOf: LimiterOf): void {
  test("chargeDenied charges a denied cost in the same step, also after a cached denial", async () => {
    for (const limit of limitsOf(1_000)) {
      const { limiter, request, left } = limiterOf([limit]);
      const charge = (cost: number) => limiter.check({ ...request, cost }, { chargeDenied: true });

      assert.equal((await charge(900)).remaining, 100);
      assert.equal((await limiter.check({ ...request, cost: 500 })).allowed, false);

      const [charged, next] = await Promise.all([charge(500), limiter.check(request)]);
      assert.partialDeepStrictEqual(charged, { allowed: false, remaining: 0 }, limit.algorithm);
      assert.equal(next.allowed, false, limit.algorithm);
      assert.equal(await left(), 0, limit.algorithm);
    }
  });

  test("chargeDenied charges a policy in shadow mode beyond its limit", async () => {
    for (const limit of limitsOf(1_000)) {
      const { limiter, request, left } = limiterOf([limit], { shadow: true });
      const charge = () => limiter.check({ ...request, cost: 600 }, { chargeDenied: true });
      const [first, second] = [await charge(), await charge()];
      assert.equal(first.shadow, false, limit.algorithm);
      assert.partialDeepStrictEqual(second, { allowed: true, shadow: true }, limit.algorithm);
      assert.equal(await left(), 0, limit.algorithm);
    }
  });

  test("usage shows the limits of a charge that was denied", async () => {
    const { limiter, request } = limiterOf(limitsOf(1_000).slice(0, 1));
    const limits = limitsOf(5).slice(0, 1);
    await limiter.check({ ...request, limits, cost: 6 }, { chargeDenied: true });
    assert.equal((await limiter.usage(request)).limits[0]!.limit, 5);
  });
}

function changesContract(limiterOf: LimiterOf): void {
  test("reset clears a log, and earlier reservations give nothing back", async () => {
    const { limiter, request, left } = limiterOf([slidingLog({ limit: 10, window: AGES })]);
    const reservation = await limiter.reserve({ ...request, cost: 8 });

    await limiter.reset(request);
    assert.equal(await left(), 10);

    await limiter.check({ ...request, cost: 6 });
    assert.equal((await limiter.settle(reservation, 0)).remaining, 4);
  });

  test("reset clears permits, which then cannot be settled", async () => {
    const { limiter, request, left } = limiterOf([concurrency({ limit: 1, ttl: "1h" })]);
    const permit = await limiter.reserve(request);

    await limiter.reset(request);

    assert.equal(await left(), 1);
    assert.equal((await limiter.settle(permit)).settled, false);
  });

  test("a change between any two algorithms keeps the count, or leaves it for an undo", async () => {
    // The two buckets share a count, and so do the sliding window and the log.
    const familyOf = (algorithm: string) => /bucket|sliding/.exec(algorithm)?.[0] ?? algorithm;
    for (const before of limitsOf(10)) {
      for (const after of limitsOf(20)) {
        const { limiter, policy, request, left } = limiterOf([before]);
        await limiter.check({ ...request, cost: 4 });
        const name = `${before.algorithm} to ${after.algorithm}`;

        limiter.setPolicy(policy, patiently({ limits: [after] }));
        const isKept = familyOf(before.algorithm) === familyOf(after.algorithm);
        assert.equal(await left(), isKept ? 20 - 4 : 20, name);
        const { remaining } = await limiter.check({ ...request, cost: 3 });
        assert.equal(remaining, isKept ? 20 - 4 - 3 : 20 - 3, name);

        limiter.setPolicy(policy, patiently({ limits: [before] }));
        assert.equal(await left(), isKept ? 10 - 4 - 3 : 10 - 4, `${name} and back`);
      }
    }
  });
}

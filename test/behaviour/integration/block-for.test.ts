// The policy option `blockFor`, in memory and on Redis: a denial blocks its key for that long, as after too many
// logins. A blocked key's decisions name the limit "blocked". Unless a test says otherwise, the policy "login" allows
// two attempts and blocks for 15 minutes, on a manual clock.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { ALGORITHMS, inEveryWorld } from "../traps/worlds.ts";

const MINUTE_MS = 60_000;
const BLOCK_MS = 15 * MINUTE_MS;
const login = { policy: "login", key: "k" };
/** Two attempts, and one more after 30 s. */
const limits = [tokenBucket({ capacity: 2, refill: "2/m" })];
const hourly = fixedWindow({ limit: 5, window: "1h" });
/** The decision at the start of a block. */
const BLOCKED = { allowed: false, limitName: "blocked", retryAfterMs: BLOCK_MS };

inEveryWorld("blockFor", (world) => {
  const open = (options: Partial<PolicyOptions> = {}) => {
    return world.open({
      login: { limits, blockFor: "15m", ...options },
      other: { limits: [hourly] },
    });
  };

  /** Opens a limiter whose key is blocked for 15 minutes from now. */
  async function openBlocked(options: Partial<PolicyOptions> = {}) {
    const limiter = open(options);
    await limiter.check({ ...login, cost: 2 });
    assert.equal((await limiter.check(login)).limitName, "blocked");
    return limiter;
  }

  test("a denial blocks its key, and denials during the block do not extend it", async () => {
    const limiter = open();
    await limiter.check({ ...login, cost: 2 });

    const denied = await limiter.check(login);
    assert.partialDeepStrictEqual(denied, {
      ...BLOCKED,
      limit: 0,
      remaining: 0,
      resetAfterMs: BLOCK_MS,
    });

    for (const { passMs, leftMs } of [
      { passMs: 10 * MINUTE_MS, leftMs: 5 * MINUTE_MS },
      { passMs: 5 * MINUTE_MS - 1, leftMs: 1 },
    ]) {
      await world.pass(passMs);
      const again = await limiter.check(login);
      assert.partialDeepStrictEqual(again, { allowed: false, retryAfterMs: leftMs });
    }

    await world.pass(1);
    const passed = await limiter.check(login);
    assert.partialDeepStrictEqual(passed, { allowed: true, limitName: "login", remaining: 1 });

    await limiter.check(login);
    assert.equal((await limiter.check(login)).retryAfterMs, BLOCK_MS, "a new block");
  });

  const sliding = { limits: [slidingWindow({ limit: 100, window: "1m" })] };
  const passIntoNextMinute = (plusMs: number) =>
    world.pass(MINUTE_MS - (world.nowMs() % MINUTE_MS) + plusMs);
  const isBlocked = async (limiter: Limiter, key = "k") =>
    (await limiter.usage({ ...login, key })).blocked;

  /** Returns how many of the checks are allowed. */
  async function countAllowed(limiter: Limiter, count: number, key = "k") {
    let allowed = 0;
    for (let sent = 0; sent < count; sent += 1) {
      const decision = await limiter.check({ ...login, key });
      if (decision.allowed) allowed += 1;
    }
    return allowed;
  }

  test("a sliding window blocks at the first request beyond the limit", async () => {
    const limiter = open(sliding);
    await countAllowed(limiter, 60);
    await world.pass(50_000);

    assert.equal(await countAllowed(limiter, 40), 40);
    assert.equal(await isBlocked(limiter), false);
    assert.equal((await limiter.check(login)).limitName, "blocked");
    assert.equal(await isBlocked(limiter), true);
  });

  /** Takes 99 units in a moment, and one 2 s later. A minute after the middle, the estimate still counts 50 of them. */
  async function leaveHalfOfASpan(limiter: Limiter) {
    await passIntoNextMinute(1_000);
    // So many units in the very first instant would close their span.
    await countAllowed(limiter, 1);
    await world.pass(1);
    await countAllowed(limiter, 98);
    await world.pass(1_999);
    await countAllowed(limiter, 1);
    await world.pass(MINUTE_MS - 1_000);
  }

  test("a sliding window does not block for its estimate of the oldest units", async () => {
    const limiter = open(sliding);
    await leaveHalfOfASpan(limiter);

    assert.equal(await countAllowed(limiter, 100), 50);
    assert.equal(await isBlocked(limiter), false);
    await limiter.check(login);
    assert.equal(await isBlocked(limiter), true, "it has asked for 101 in this minute");
  });

  test("a caller who retries when a sliding window tells it to is not blocked", async () => {
    const limiter = open(sliding);
    await leaveHalfOfASpan(limiter);
    await limiter.check({ ...login, cost: 50 });

    for (let sent = 0; sent < 5; sent += 1) {
      const denied = await limiter.check({ ...login, cost: 10 });
      assert.partialDeepStrictEqual(denied, { allowed: false, limitName: "login" });
      await world.pass(denied.retryAfterMs!);
      assert.equal((await limiter.check({ ...login, cost: 10 })).allowed, true);
    }
  });

  for (const { name, limitOf } of ALGORITHMS.filter(({ name }) => name !== "leaky-bucket"))
    test(`${name}: held units start a block only in a flood, or once they are spent`, async () => {
      // A reservation holds all 30 units, and may still give them back. So up to 30 denials start no block, but a 31st
      // does, and so does a denial after the reservation was settled in full.
      for (const { denials, used, blocked } of [
        { denials: 30, used: 1, blocked: false },
        { denials: 1, used: 30, blocked: true },
        { denials: 31, used: 1, blocked: true },
      ]) {
        const limiter = open({ limits: [limitOf(30)] });
        const estimate = await limiter.reserve({ ...login, cost: 30 });
        assert.equal(await countAllowed(limiter, denials), 0);

        await limiter.settle(estimate, used);
        await limiter.check(login);

        assert.equal(await isBlocked(limiter), blocked);
      }
    });

  test("a denial before a block does not show the store's own fields", async () => {
    const limiter = open();
    await limiter.reserve({ ...login, cost: 2 });

    const denial = await limiter.check(login);
    assert.equal(denial.allowed, false);
    assert.equal("mayStartBlock" in denial, false);
  });

  test("a limit that denies for longer than the block decides the time to retry", async () => {
    const limiter = open({ limits: [fixedWindow({ limit: 1, window: "1d" })] });
    await limiter.check(login);

    const denied = await limiter.check(login);
    assert.equal(denied.limitName, "login");
    assert.ok(denied.retryAfterMs! > BLOCK_MS);

    await world.pass(denied.retryAfterMs!);
    assert.equal((await limiter.check(login)).allowed, true);
  });

  test("peek shows a block and starts none, and reset ends it", async () => {
    const limiter = open();
    await limiter.check({ ...login, cost: 2 });
    assert.equal((await limiter.peek(login)).retryAfterMs, 30_000, "by the limit alone");

    await limiter.check(login);
    const peeked = await limiter.peek(login);
    assert.partialDeepStrictEqual(peeked, { limitName: "blocked", retryAfterMs: BLOCK_MS });

    await limiter.reset(login);
    assert.equal((await limiter.check(login)).remaining, 1);
  });

  test("a cost of 0 is denied while its key is blocked, and starts no block", async () => {
    const limiter = open();
    const costless = { ...login, cost: 0 };
    await limiter.check({ ...login, cost: 2 });
    assert.equal((await limiter.check(costless)).allowed, true, "used up, but not blocked");

    await limiter.check(login);
    for (const ask of [
      () => limiter.check(costless),
      () => limiter.peek(costless),
      () => limiter.reserve(costless),
      () => limiter.check([costless, { policy: "other", key: "k" }]),
    ]) {
      assert.partialDeepStrictEqual(await ask(), BLOCKED);
    }

    await world.pass(BLOCK_MS);
    assert.equal((await limiter.check(costless)).allowed, true);
  });

  test("refunds and settled reservations do not end a block", async () => {
    const limiter = open();
    const reservation = await limiter.reserve({ ...login, cost: 1 });
    await limiter.check(login);
    assert.equal((await limiter.reserve({ ...login, cost: 2 })).retryAfterMs, BLOCK_MS);

    await limiter.settle(reservation, 0);
    await limiter.refund(login);
    assert.equal((await limiter.check(login)).retryAfterMs, BLOCK_MS);

    await world.pass(BLOCK_MS);
    assert.equal((await limiter.check({ ...login, cost: 2 })).allowed, true);
  });

  test("of several keys, only those whose own limits deny are blocked", async () => {
    const limiter = open();
    const others = [
      { policy: "other", key: "k" },
      { ...login, key: "free" },
    ];
    await limiter.check({ ...login, cost: 2 });

    const denied = await limiter.check([...others, login]);
    assert.partialDeepStrictEqual(denied, {
      key: "k",
      limitName: "blocked",
      retryAfterMs: BLOCK_MS,
    });

    const free = await limiter.check(others);
    assert.partialDeepStrictEqual(free, { allowed: true, remaining: 1 });
  });

  test("costs above the limit and soft limits start no block", async () => {
    const limiter = open({
      limits: [...limits, fixedWindow({ limit: 1, window: "1h", soft: true })],
    });
    assert.equal((await limiter.check({ ...login, cost: 3 })).retryAfterMs, null);
    // The second of these checks exceeds the soft limit of 1.
    for (const soft of [false, true]) {
      const decision = await limiter.check(login);
      assert.partialDeepStrictEqual(decision, { allowed: true, soft });
    }
  });

  test("a shadow policy reports the block and allows", async () => {
    const limiter = await openBlocked({ shadow: true });
    await world.pass(10 * MINUTE_MS);
    const decision = await limiter.check(login);
    assert.partialDeepStrictEqual(decision, { allowed: true, shadow: true, limitName: "blocked" });

    await world.pass(5 * MINUTE_MS);
    assert.equal((await limiter.check(login)).shadow, false);
  });

  test("an override keeps the block of its policy, unless its keys are unlimited", async () => {
    const limiter = open({
      overrides: [
        { key: "vip", limits: [fixedWindow({ limit: 1, window: "1m" })] },
        { key: "free", unlimited: true },
      ],
    });

    for (const { key, blocked } of [
      { key: "vip", blocked: true },
      { key: "free", blocked: false },
    ]) {
      await limiter.check({ ...login, key });
      assert.equal((await limiter.check({ ...login, key })).limitName === "blocked", blocked, key);
    }
  });

  test("a running block stays as it is, whatever the policy becomes", async () => {
    const limiter = await openBlocked();
    await world.pass(MINUTE_MS);

    for (const options of [
      { limits, blockFor: "1h" },
      { limits, blockFor: "5m" },
      { limits: [...limits, hourly], blockFor: "5m" },
      { limits },
    ]) {
      limiter.setPolicy("login", options);
      assert.equal((await limiter.check(login)).retryAfterMs, BLOCK_MS - MINUTE_MS);
    }
  });

  test("trap 15: after a clock step back, a block lasts no longer than one from then on", async () => {
    const limiter = await openBlocked();
    await world.pass(-60 * MINUTE_MS);
    assert.equal((await limiter.check(login)).retryAfterMs, BLOCK_MS);

    await world.pass(BLOCK_MS);
    assert.equal((await limiter.check(login)).allowed, true);
    // Restore the clock for the tests that follow.
    await world.pass(45 * MINUTE_MS);
  });

  test("permits can be released and extended while their key is blocked", async () => {
    const limiter = open({ limits: [concurrency({ limit: 1, ttl: "1h" })] });
    const permit = await limiter.reserve(login);

    assert.equal((await limiter.reserve(login)).allowed, false);
    assert.equal(await limiter.extend(permit), true);
    assert.equal((await limiter.settle(permit)).settled, true);

    const blocked = await limiter.reserve(login);
    assert.partialDeepStrictEqual(blocked, { allowed: false, retryAfterMs: BLOCK_MS });

    await world.pass(BLOCK_MS);
    assert.equal((await limiter.reserve(login)).allowed, true);
  });
});

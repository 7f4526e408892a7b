// `usage` reports the counts of a key: `used` units are spent, `held` ones belong to open reservations and may come
// back, and `remaining` is the limit less both. The second suite is about denials that only held units cause. They have
// `onlyHeld`, and a short hint for the retry instead of the exact wait. Each test runs in two worlds, memory and a real
// Redis, on a manual clock that `world.pass` moves.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  type Decision,
  fixedWindow,
  type Limit,
  type Limiter,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { ALGORITHMS, inEveryWorld, type World } from "../traps/worlds.ts";

/** The wait that a denial suggests if only held units are in its way. */
const HINT_MS = 1_000;
const DAY_MS = 86_400_000;
const key = { policy: "api", key: "k" };
const month = (limit: number) => calendarWindow({ name: "month", limit, per: "month" });
const openWith = (world: World, ...limits: Limit[]) => world.open({ api: { limits } });

async function countsOf(limiter: Limiter) {
  const { used, held, remaining } = (await limiter.usage(key)).limits[0]!;
  return { used, held, remaining };
}

/** Returns the units of this period and of the one before. */
async function totalsOf(limiter: Limiter) {
  const { used, previous } = (await limiter.usage(key)).limits[0]!;
  return { used, previous };
}

/** Moves the clock to the end of the key's period, plus an offset. */
async function passPeriodEnd(
  world: World,
  limiter: Limiter,
  { offsetMs }: { offsetMs: number },
): Promise<void> {
  const { periodEnd } = (await limiter.usage(key)).limits[0]!;
  await world.pass(Date.parse(periodEnd!) - world.nowMs() + offsetMs);
}

inEveryWorld("usage", (world) => {
  test("a peek has the limits of a check, and usage remembers a plan until its window ends", async () => {
    const limiter = world.open({ api: { limits: [month(10)], plans: { pro: [month(1_000)] } } });
    await limiter.check({ ...key, plan: "pro", cost: 20 });

    const { limits: _, ...peeked } = await limiter.peek(key);
    assert.partialDeepStrictEqual(peeked, { allowed: false, limit: 10 });
    assert.deepEqual(await countsOf(limiter), { used: 20, held: 0, remaining: 980 });
    assert.deepEqual(peeked, await limiter.check(key));
    assert.deepEqual(await countsOf(limiter), { used: 20, held: 0, remaining: 0 });
    await limiter.check({ ...key, plan: "pro" });

    await passPeriodEnd(world, limiter, { offsetMs: 1 });
    assert.equal((await limiter.usage(key)).plan, undefined);
    assert.deepEqual(await countsOf(limiter), { used: 0, held: 0, remaining: 10 });
  });

  test("after an upgrade, the spent quota of before does not hide a plan that is idle", async () => {
    const pro = [tokenBucket({ name: "rate", capacity: 100, refill: "100/s" })];
    const limiter = world.open({ api: { limits: [month(10)], plans: { pro } } });

    await limiter.check({ ...key, cost: 10 });
    await limiter.check({ ...key, plan: "pro" });
    await world.pass(5_000);

    assert.equal((await limiter.usage(key)).plan, "pro");
  });

  test("an expired plan does not hide a plan in another unit", async () => {
    const daily = [calendarWindow({ name: "day", limit: 5, per: "day" })];
    const tokens = [{ ...month(900), name: "tokens", unit: "tokens" }];
    const limiter = world.open({ api: { limits: [month(10)], plans: { daily, tokens } } });

    await limiter.check({ ...key, plan: "daily" });
    await passPeriodEnd(world, limiter, { offsetMs: 1 });
    await limiter.check({ ...key, plan: "tokens", cost: { tokens: 7 } });

    assert.equal((await limiter.usage(key)).plan, "tokens");
  });

  test("it shows each limit of the last charge's plan, with its unit and its period", async () => {
    const pro = [
      tokenBucket({ name: "rate", capacity: 5, refill: "1/d" }),
      calendarWindow({ name: "day", unit: "tokens", limit: 900, per: "day" }),
      concurrency({ name: "jobs", limit: 3, ttl: "1m" }),
    ];
    const limiter = world.open({ api: { limits: [month(10)], plans: { pro } } });

    await limiter.check({ ...key, plan: "pro", cost: { tokens: 100 } });
    await limiter.reserve({ ...key, plan: "pro", cost: { tokens: 30 } });

    const startMs = world.nowMs() - (world.nowMs() % DAY_MS);
    const [periodStart, periodEnd] = [startMs, startMs + DAY_MS].map((ms) =>
      new Date(ms).toISOString(),
    );
    const { source: _, ...usage } = await limiter.usage(key);
    assert.deepEqual(usage, {
      ...key,
      plan: "pro",
      blocked: false,
      limits: [
        {
          name: "rate",
          limit: 5,
          used: 1,
          held: 1,
          remaining: 3,
          resetAt: new Date(world.nowMs() + 2 * DAY_MS).toISOString(),
        },
        {
          name: "day",
          unit: "tokens",
          limit: 900,
          used: 100,
          held: 30,
          remaining: 770,
          resetAt: periodEnd,
          periodStart,
          periodEnd,
        },
        { name: "jobs", limit: 3, used: 0, held: 1, remaining: 2 },
      ],
    });
  });

  test("a blocked key shows its counts, and an unlimited one none", async () => {
    const limiter = openWith(world, month(10));
    await limiter.check({ ...key, cost: 4 });
    const readState = async () => {
      const { blocked, limits } = await limiter.usage(key);
      return { blocked, used: limits.map(({ used }) => used) };
    };

    limiter.setOverride("api", "k", { blocked: true });
    assert.deepEqual(await readState(), { blocked: true, used: [4] });

    limiter.setOverride("api", "k", { unlimited: true });
    assert.deepEqual(await readState(), { blocked: false, used: [] });

    limiter.setOverride("api", "k", undefined);
    await limiter.block(key, "1s");
    assert.deepEqual(await readState(), { blocked: true, used: [4] });
  });

  for (const limit of [
    tokenBucket({ capacity: 4, refill: "1/h" }),
    slidingWindow({ limit: 4, window: "1h" }),
    slidingLog({ limit: 4, window: "1h" }),
    month(4),
  ])
    test(`a ${limit.algorithm} in debt has room again at availableAt, and is unused at resetAt`, async () => {
      const limiter = openWith(world, limit);
      const read = async () => (await limiter.usage(key)).limits[0]!;

      // The last check is denied but charged, so 5 units of 4 are in use.
      for (const cost of [1, 2, 2]) {
        assert.equal((await read()).availableAt, undefined);
        await limiter.check({ ...key, cost }, { chargeDenied: true });
        await world.pass(1_000);
      }

      const { availableAt, resetAt } = await read();
      await world.pass(Date.parse(availableAt!) - world.nowMs() - 1);
      assert.equal((await read()).remaining, 0);
      await world.pass(1);
      assert.ok((await read()).remaining > 0);

      await world.pass(Date.parse(resetAt!) - world.nowMs());
      await limiter.reserve({ ...key, cost: 4 });
      const last = await read();
      assert.equal(last.held, 4);
      assert.equal(last.availableAt, undefined);
      assert.equal(last.resetAt, undefined);
    });

  test("blockedUntil is the later end of a block and an override", async () => {
    const limiter = openWith(world, month(10));
    const after = (ms: number) => new Date(world.nowMs() + ms).toISOString();
    const readBlockedUntil = async () => (await limiter.usage(key)).blockedUntil;

    await limiter.block(key, "1m");
    assert.equal(await readBlockedUntil(), after(60_000));

    for (const ms of [1_000, DAY_MS]) {
      limiter.setOverride("api", "k", { blocked: true, until: after(ms) });
      assert.equal(await readBlockedUntil(), after(Math.max(ms, 60_000)));
    }

    limiter.setOverride("api", "k", { blocked: true });
    assert.equal(await readBlockedUntil(), undefined);
  });

  test("a list is answered in order, and a mistake names its place", async () => {
    const limiter = openWith(world, month(1_000));
    const requests = Array.from({ length: 250 }, (_, index) => ({ ...key, key: `k${index}` }));

    await limiter.checkEach(requests.map((request, cost) => ({ ...request, cost })));
    const used = (await limiter.usage(requests)).map(({ limits }) => limits[0]!.used);
    assert.deepEqual(used, [...requests.keys()]);

    assert.deepEqual(await limiter.usage([]), []);
    await assert.rejects(limiter.usage([...requests, { ...key, key: "" }]), {
      field: "requests[250].key",
    });
  });

  test("units are held until they are settled, and a check with an id is spent at once", async () => {
    const limiter = openWith(world, month(100));
    const reservedThirty = await limiter.reserve({ ...key, cost: 30 });
    const reservedTwenty = await limiter.reserve({ ...key, cost: 20 });

    await limiter.check({ ...key, cost: 5 }, { id: "c" });
    assert.deepEqual(await countsOf(limiter), { used: 5, held: 50, remaining: 45 });

    await limiter.settle({ ...key, cost: 5, id: "c" }, 4);
    for (let time = 0; time < 2; time += 1) await limiter.settle(reservedThirty, 10);
    assert.deepEqual(await countsOf(limiter), { used: 4 + 10, held: 20, remaining: 66 });

    await limiter.settle(reservedTwenty);
    assert.deepEqual(await countsOf(limiter), { used: 4 + 10 + 20, held: 0, remaining: 66 });
  });

  test("an extended reservation stays held, and an abandoned one is spent within two ttls", async () => {
    const limiter = openWith(world, month(100));
    const kept = await limiter.reserve({ ...key, cost: 30 }, { ttl: "10s" });
    await limiter.reserve({ ...key, cost: 7 }, { ttl: "10s" });

    for (let time = 0; time < 4; time += 1) {
      await world.pass(5_000);
      await limiter.extend(kept);
    }

    assert.deepEqual(await countsOf(limiter), { used: 7, held: 30, remaining: 63 });

    await limiter.settle(kept, 0);
    assert.deepEqual(await countsOf(limiter), { used: 7, held: 0, remaining: 93 });
  });

  test("a reservation from before a reset or the period hides no spent units", async () => {
    const limiter = openWith(world, fixedWindow({ limit: 100, window: "1h" }));
    await passPeriodEnd(world, limiter, { offsetMs: -1_000 });
    const early = await limiter.reserve({ ...key, cost: 30 });

    await world.pass(2_000);
    await limiter.check({ ...key, cost: 9 });
    const late = await limiter.reserve({ ...key, cost: 20 });
    assert.deepEqual(await countsOf(limiter), { used: 9, held: 20, remaining: 71 });

    await limiter.settle(early, 1);
    assert.deepEqual(await countsOf(limiter), { used: 9, held: 20, remaining: 71 });

    await limiter.reset(key);
    await world.pass(1);
    await limiter.reserve({ ...key, cost: 25 });
    await limiter.settle(late, 0);
    assert.deepEqual(await countsOf(limiter), { used: 0, held: 25, remaining: 75 });
  });

  test("keepPrevious shows the total of the period before, also if the key is idle", async () => {
    const limiter = openWith(
      world,
      calendarWindow({ limit: 100, per: "month", keepPrevious: true }),
    );

    await limiter.check({ ...key, cost: 40 });
    await passPeriodEnd(world, limiter, { offsetMs: 0 });
    assert.deepEqual(await totalsOf(limiter), { used: 0, previous: 40 });

    await limiter.check({ ...key, cost: 3 });
    assert.deepEqual(await totalsOf(limiter), { used: 3, previous: 40 });

    await passPeriodEnd(world, limiter, { offsetMs: 0 });
    await passPeriodEnd(world, limiter, { offsetMs: -1 });
    // New keys sweep the memory store.
    for (let index = 0; index < 5; index += 1)
      await limiter.check({ ...key, key: `other${index}` });
    assert.deepEqual(await totalsOf(limiter), { used: 0, previous: 3 });
    await world.pass(1);
    assert.deepEqual(await totalsOf(limiter), { used: 0, previous: 0 });
  });

  test("an estimate that is settled after its period leaves the total of that period until it is final", async () => {
    const limiter = openWith(world, calendarWindow({ limit: 100, per: "day", keepPrevious: true }));
    const reserve = () => limiter.reserve({ ...key, cost: 48 }, { ttl: "1d" });

    await passPeriodEnd(world, limiter, { offsetMs: -1 });
    const [early, late] = [await reserve(), await reserve()];

    await world.pass(120_000);
    await limiter.check({ ...key, cost: 7 });
    await limiter.settle(early, 1);
    assert.deepEqual(await totalsOf(limiter), { used: 7, previous: 1 + 48 });

    await world.pass(1);
    assert.equal((await limiter.settle(late, 1)).settled, true);
    assert.deepEqual(await totalsOf(limiter), { used: 7, previous: 1 + 48 });
  });
});

inEveryWorld("held units", (world) => {
  for (const { name, limitOf } of ALGORITHMS.filter(
    (algorithm) => algorithm.name !== "leaky-bucket",
  )) {
    test(`trap 45: ${name}: the wait is a hint while units are held, and exact once they are spent`, async () => {
      // Start a new window of one minute. Two reservations of 48 then leave no room for a third.
      await world.pass(60_000 - (world.nowMs() % 60_000));
      const limiter = openWith(world, limitOf(100));
      const asked = { ...key, cost: 48 };
      const held = [await limiter.reserve(asked), await limiter.reserve(asked)];
      const askInEveryWay = async (): Promise<Decision[]> => [
        await limiter.peek(asked),
        await limiter.reserve(asked),
        await limiter.check([asked, { ...key, key: "other" }]),
        await limiter.check(asked),
      ];

      for (const decision of await askInEveryWay()) {
        assert.partialDeepStrictEqual(decision, { onlyHeld: true, retryAfterMs: HINT_MS });
      }

      for (const reservation of held) await limiter.settle(reservation);
      for (const { onlyHeld, retryAfterMs } of await askInEveryWay()) {
        assert.ok(!onlyHeld);
        assert.ok(retryAfterMs! > 20_000, `${retryAfterMs} ms`);
      }
    });
  }

  test("an expired reservation holds nothing, although a longer one is still open", async () => {
    const limiter = openWith(world, month(100));
    await limiter.reserve({ ...key, cost: 10 }, { ttl: "1h" });
    await limiter.reserve({ ...key, cost: 60 }, { ttl: "1s" });
    await world.pass(5_000);

    // 60 units count as spent now. Without the 10 held ones, 40 would fit.
    assert.equal((await limiter.peek({ ...key, cost: 40 })).onlyHeld, true);
    assert.equal((await limiter.peek({ ...key, cost: 41 })).onlyHeld, undefined);
  });

  test("a cost that would not fit without the held units gets the exact wait", async () => {
    const limiter = openWith(world, month(100));
    await limiter.check({ ...key, cost: 60 });
    await limiter.reserve({ ...key, cost: 30 });

    assert.equal((await limiter.peek({ ...key, cost: 40 })).onlyHeld, true);
    const denial = await limiter.check({ ...key, cost: 41 });
    assert.equal(denial.onlyHeld, undefined);
    assert.equal(denial.retryAfterMs, denial.resetAfterMs);
  });

  test("a spent limit or a block beside held units keeps its exact wait", async () => {
    const limiter = openWith(
      world,
      month(2),
      tokenBucket({ name: "rate", capacity: 1, refill: "1/30s" }),
    );
    await limiter.reserve(key, { ttl: "1h" });
    await world.pass(30_000);
    await limiter.check(key);
    await limiter.block(key, "1m");

    const { limitName, retryAfterMs, onlyHeld } = await limiter.check(key);
    assert.deepEqual(
      { limitName, retryAfterMs, onlyHeld },
      { limitName: "blocked", retryAfterMs: 60_000, onlyHeld: undefined },
    );
  });

  test("a denial under an id is decided anew after its hint", async () => {
    const limiter = openWith(world, month(100));
    const held = await limiter.reserve({ ...key, cost: 60 });
    const ask = () => limiter.check({ ...key, cost: 60 }, { id: "a" });
    assert.equal((await ask()).onlyHeld, true);
    assert.equal((await ask()).onlyHeld, true, "when repeated");

    await limiter.settle(held, 1);
    await world.pass(HINT_MS);
    assert.equal((await ask()).allowed, true);
  });

  test("schedule waits for held units within maxWait, and spends its own when the work ends", async () => {
    const limiter = openWith(world, month(100));
    const held = await limiter.reserve({ ...key, cost: 60 });

    const job = limiter.schedule({ ...key, cost: 60 }, () => "done", { maxWait: "5m" });
    // Two round trips give the job time to be denied.
    await limiter.usage(key);
    await limiter.usage(key);
    await limiter.settle(held, 1);

    assert.equal((await job).allowed, true);
    assert.deepEqual(await countsOf(limiter), { used: 1 + 60, held: 0, remaining: 39 });
  });

  test("a list that another store denies holds nothing", async () => {
    const limiter = world.open({
      api: { limits: [month(100)] },
      own: { limits: [month(1)], coordination: "local" },
    });
    await limiter.check({ ...key, cost: 5 });
    await limiter.check({ policy: "own", key: "k" });

    await limiter.reserve([
      { ...key, cost: 30 },
      { policy: "own", key: "k" },
    ]);

    assert.deepEqual(await countsOf(limiter), { used: 5, held: 0, remaining: 95 });
  });
});

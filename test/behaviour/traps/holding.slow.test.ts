// Traps of reservations and permits: calls that hang, holders that return after a partition, and clocks that step.
//
// A trap is a mistake that other rate limiters have made; test/README.md lists them by number. A reservation holds
// units, and a permit a place in a concurrency limit, until it is settled or its ttl ends. All tests but the first run
// in two "worlds", in memory and on a real Redis, on a clock that only `world.pass()` moves.

import assert from "node:assert/strict";
import {
  concurrency,
  createLimiter,
  fixedWindow,
  type Limiter,
  type Settlement,
  TidegateError,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { unhurried } from "tidegate-test-support/timeouts";
import { test, vi } from "vitest";
import { bareStore } from "../../../packages/tidegate/test/support/bare-store.ts";
import { splitId } from "../../../packages/tidegate/test/support/split-id.ts";
import { ALGORITHMS, inEveryWorld } from "./worlds.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** A settlement far beyond every limit here. */
const HUGE_COST = 1_000_000;

const request = { policy: "api", key: "k" };
const job = { policy: "job", key: "k" };

/** A settlement without an answer stays pending. This makes it fail as the other calls do. */
const rejectIfPending = ({ pending }: Settlement) => {
  if (pending) throw new TidegateError("STORE_UNAVAILABLE", "the settlement is pending");
};

/** Opens a limiter without a failure policy, so that the errors of the store reach the caller. */
function openBareLimiter({ url }: RedisServer): Limiter {
  return createLimiter({
    store: wrapStore(bareStore(protocolOf(redisStore({ url })))),
    policies: patient({
      api: { limits: [fixedWindow({ limit: 100, window: "36500d" })], idTtl: "1h" },
      job: { limits: [concurrency({ limit: 5, ttl: "1h" })] },
    }),
  });
}

/** Takes a reservation and two permits. Returns them, and one call of each kind that can be repeated safely. */
async function prepareCalls(limiter: Limiter) {
  const reservation = await limiter.reserve({ ...request, cost: 10 }, { ttl: "1h" });
  const [extendedPermit, releasedPermit] = await Promise.all([
    limiter.reserve(job),
    limiter.reserve(job),
  ]);
  const work = vi.fn(async () => {});
  const calls = {
    reserve: () => limiter.reserve({ ...request, cost: 3 }, { id: "r", ttl: "1h" }),
    settle: () => limiter.settle(reservation, 4).then(rejectIfPending),
    refund: () => limiter.refund({ ...request, cost: 0 }, { id: "b" }),
    acquire: () => limiter.reserve(job, { id: "p" }),
    extend: () => limiter.extend(extendedPermit),
    release: () => limiter.settle(releasedPermit).then(rejectIfPending),
    schedule: () => limiter.schedule(job, work, { retry: false }),
  };
  return { reservation, extendedPermit, releasedPermit, work, calls };
}

async function assertAllFail(calls: Readonly<Record<string, () => Promise<unknown>>>) {
  for (const [name, result] of Object.entries(await endingsOf(calls))) {
    assert.deepEqual(result, { code: "STORE_UNAVAILABLE", transient: true }, name);
  }
}

/** Redis may still run the calls of closed connections. It is done when only the limiter and the test are connected. */
async function untilOldCallsHaveRun({ client }: RedisServer): Promise<void> {
  await eventually(async () => assert.match(await client.info("clients"), /connected_clients:2\r/));
}

test("trap 14: while Redis hangs, calls for units and permits end by themselves and can be retried", {
  skip: withoutRedis,
  timeout: 60_000,
}, async (context) => {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());
  const limiter = await unhurried(async () => openBareLimiter(server));
  context.onTestFinished(() => limiter.close());
  const { reservation, extendedPermit, releasedPermit, work, calls } = await unhurried(() =>
    prepareCalls(limiter),
  );

  process.kill(server.pid, "SIGSTOP");
  await assertAllFail(calls); // On the hanging connection.
  await assertAllFail(calls); // Without a connection.
  assert.equal(work.mock.calls.length, 0, "no work runs without a permit");

  process.kill(server.pid, "SIGCONT");
  for (const call of Object.values(calls)) await eventually<unknown>(call);

  await unhurried(async () => {
    await untilOldCallsHaveRun(server);
    const left = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;
    assert.equal(await left(), 100 - 4 - 3, "the settlement and the new reservation");
    assert.equal((await limiter.settle(reservation, 0)).settled, true);
    assert.equal(await left(), 100 - 4 - 3, "it was settled once");
    assert.equal(work.mock.calls.length, 1);
    assert.equal(await limiter.extend(extendedPermit), true);
    assert.equal((await limiter.settle(releasedPermit)).settled, false, "it is released already");
  });
});

/** Makes all calls at once, and returns the result of each. */
async function endingsOf(calls: Readonly<Record<string, () => Promise<unknown>>>) {
  const endings = Object.entries(calls).map(async ([name, call]) => {
    const ending = await call().then(
      () => "it was answered",
      ({ code, transient }) => ({ code, transient }),
    );
    return [name, ending] as const;
  });
  return Object.fromEntries(await Promise.all(endings));
}

inEveryWorld("holding", (world) => {
  for (const { name, limitOf, overMs } of ALGORITHMS) {
    test(`trap 17: late settlements of a disconnected holder are a debt with a floor: ${name}`, async () => {
      let isLosingAnswers = false;
      const limiter = world.openLossy({ api: { limits: [limitOf(10)] } }, () => isLosingAnswers);
      const reservations = await Promise.all(
        Array.from({ length: 10 }, () => limiter.reserve(request, { ttl: "1d" })),
      );
      assert.ok(reservations.every(({ allowed }) => allowed));
      await world.pass(overMs / 4);

      // The disconnected holder keeps settling. Every call arrives, and every response is lost.
      isLosingAnswers = true;
      for (let time = 0; time < 3; time += 1) {
        for (const reservation of reservations) {
          await assert.rejects(limiter.settle(reservation, HUGE_COST), {
            code: "STORE_UNAVAILABLE",
          });
        }
      }
      isLosingAnswers = false;
      for (const reservation of reservations) {
        assert.equal((await limiter.settle(reservation, HUGE_COST)).settled, true);
      }

      const denied = await limiter.check(request);
      assert.equal(denied.allowed, false, "used units count");
      // The debt is capped, so it is paid off within twice the time that the limit needs to recover.
      assert.ok(denied.retryAfterMs! <= 2 * overMs, `${denied.retryAfterMs} ms`);

      await world.pass(2 * overMs);
      assert.equal((await limiter.check({ ...request, cost: 10 })).allowed, true, "no lock-out");
    });

    test(`trap 17: a reservation that expired in a partition is not charged again: ${name}`, async () => {
      const limiter = world.open({ api: { limits: [limitOf(10)] } });
      const reservation = await limiter.reserve({ ...request, cost: 10 }, { ttl: "1m" });

      await world.pass(10 * DAY_MS);

      assert.equal((await limiter.settle(reservation, HUGE_COST)).settled, false);
      assert.equal((await limiter.settle(reservation, 0)).settled, false);
      const { allowed, remaining } = await limiter.check({ ...request, cost: 4 });
      assert.equal(allowed, true);
      assert.equal(remaining, 6, "the limit is as if never used");
    });
  }

  test("trap 17: a permit that expired during a partition blocks nobody, nor does its holder afterwards", async () => {
    let isLosingAnswers = false;
    const policies = { job: { limits: [concurrency({ limit: 2, ttl: "1m" })] } };
    const limiter = world.openLossy(policies, () => isLosingAnswers);
    const [firstPermit, secondPermit] = await Promise.all([
      limiter.reserve(job),
      limiter.reserve(job),
    ]);

    // The first holder keeps extending and reserving. Its calls arrive, but it gets no responses.
    isLosingAnswers = true;
    for (let time = 0; time < 100; time += 1) {
      await assert.rejects(limiter.extend(firstPermit), { transient: true });
      await assert.rejects(limiter.reserve(job, { id: `${time}` }), { transient: true });
    }
    isLosingAnswers = false;

    // At 30 s the first permit is extended until 90 s. The second still ends at 60 s.
    await world.pass(30_000);
    assert.equal(await limiter.extend(firstPermit), true);

    await world.pass(30_000);
    const other = await limiter.reserve(job);
    assert.equal(other.allowed, true, "the ttl of the second is over");
    const denied = await limiter.reserve(job);
    assert.equal(denied.allowed, false);
    assert.equal((await limiter.peek(job)).retryAfterMs, 30_000, "one ttl, from then");

    // At 90 s the first permit ends too.
    await world.pass(30_000);
    assert.equal((await limiter.reserve(job)).allowed, true);

    for (const permit of [firstPermit, secondPermit]) {
      assert.equal(await limiter.extend(permit), false);
      assert.equal((await limiter.settle(permit)).settled, false);
    }
    assert.equal((await limiter.reserve(job)).allowed, false, "both are held by others");
  });
});

const CLOCK_STEPS_MS = { back5s: -5_000, back1h: -HOUR_MS, on5s: 5_000, on61s: 61_000 };
type ClockStep = keyof typeof CLOCK_STEPS_MS;

interface SteppedCase {
  readonly name: string;
  readonly limit: number;
  readonly inUse: Record<ClockStep, number>;
  /** Where a refund leaves other units in use than a settlement. */
  readonly inUseAfterRefund?: Partial<Record<ClockStep, number>>;
}

/** 6 units are reserved, the clock steps, and 4 are given back. Without a step, 2 would be in use. */
const STEPPED_CASES: readonly SteppedCase[] = [
  // A token takes 6 s, so 5 s back cost one. A long step back empties the bucket, and leaves only the 4.
  { name: "token-bucket", limit: 10, inUse: { back5s: 3, back1h: 6, on5s: 2, on61s: 0 } },
  { name: "fixed-window", limit: 10, inUse: { back5s: 2, back1h: 2, on5s: 2, on61s: 0 } },
  // After a long step back all units carry the clock's new time, so those of the reservation cannot be identified.
  {
    name: "sliding-window",
    limit: 30,
    inUse: { back5s: 2, back1h: 6, on5s: 2, on61s: 0 },
    inUseAfterRefund: { back1h: 2 },
  },
  {
    name: "sliding-log",
    limit: 10,
    inUse: { back5s: 2, back1h: 6, on5s: 2, on61s: 0 },
    inUseAfterRefund: { back1h: 2 },
  },
  // A slot in a queue is not given back, so each result but the last is 4 above that of the token bucket.
  { name: "leaky-bucket", limit: 10, inUse: { back5s: 7, back1h: 10, on5s: 6, on61s: 0 } },
  { name: "calendar-window", limit: 10, inUse: { back5s: 2, back1h: 2, on5s: 2, on61s: 2 } },
];

inEveryWorld("holding over a stepped clock", (world) => {
  /** Returns the units in use afterwards, and leaves the clock as it was. */
  async function giveBackAfterStep(
    { name, limit }: SteppedCase,
    step: ClockStep,
    by: "settlement" | "refund",
  ) {
    const { limitOf } = ALGORITHMS.find((algorithm) => algorithm.name === name)!;
    const limiter = world.open({ api: { limits: [limitOf(limit)] } });
    await world.pass(30_000);
    const reservation = await limiter.reserve({ ...request, cost: 6 }, { ttl: "10m" });

    await world.pass(CLOCK_STEPS_MS[step]);
    const { remaining } =
      by === "settlement"
        ? await limiter.settle(reservation, 2)
        : await limiter.refund({ ...request, cost: 4 });
    assert.equal((await limiter.check({ ...request, cost: remaining + 1 })).allowed, false);

    await world.pass(-CLOCK_STEPS_MS[step] - 30_000);
    return limit - remaining;
  }

  for (const steppedCase of STEPPED_CASES) {
    const { name, inUse, inUseAfterRefund } = steppedCase;
    test(`trap 15: a clock step between taking and giving back fills no limit above its maximum: ${name}`, async () => {
      for (const step of Object.keys(CLOCK_STEPS_MS) as ClockStep[]) {
        const afterSettlement = await giveBackAfterStep(steppedCase, step, "settlement");
        const afterRefund = await giveBackAfterStep(steppedCase, step, "refund");

        assert.equal(afterSettlement, inUse[step], `settled, ${step}`);
        assert.equal(afterRefund, inUseAfterRefund?.[step] ?? inUse[step], `refunded, ${step}`);
      }
    });
  }

  test("trap 15: reservations and ids expire by the clock, also after it was set", async () => {
    const limiter = world.open({ api: { limits: [fixedWindow({ limit: 10, window: "1d" })] } });
    const left = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;
    const withId = { ...request, cost: 1, id: "r" };
    // Of 10 units, the reservation takes 2 and the request with an id 1. An id is remembered for a minute.
    const early = await limiter.reserve({ ...request, cost: 2 }, { ttl: "1m" });
    await limiter.check(...splitId(withId));

    await world.pass(-HOUR_MS);
    await limiter.check(...splitId(withId));
    assert.equal(await left(), 7, "after a step back it is still the same request");

    await world.pass(HOUR_MS + MINUTE_MS - 1);
    assert.equal((await limiter.settle(early, 1)).settled, true, "in its last millisecond");
    await limiter.check(...splitId(withId));
    assert.equal(await left(), 8, "the settlement gave 1 back, and the id is still known");

    const late = await limiter.reserve({ ...request, cost: 2 }, { ttl: "1m" });
    await world.pass(MINUTE_MS);
    assert.equal(await limiter.extend(late), false, "stepped over its end");
    await limiter.check(...splitId(withId));
    assert.equal(await left(), 8 - 2 - 1, "the id expired, so it is a new request");
  });

  test("trap 15: a permit can be released and extended after a clock step, unless its ttl ended", async () => {
    for (const { stepMs, isHeld } of [
      { stepMs: -1, isHeld: true },
      { stepMs: -HOUR_MS, isHeld: true },
      { stepMs: MINUTE_MS - 1, isHeld: true },
      { stepMs: MINUTE_MS, isHeld: false },
    ]) {
      const limiter = world.open({ job: { limits: [concurrency({ limit: 2, ttl: "1m" })] } });
      const [firstPermit, secondPermit] = await Promise.all([
        limiter.reserve(job),
        limiter.reserve(job),
      ]);

      await world.pass(stepMs);
      assert.equal(await limiter.extend(firstPermit), isHeld, `${stepMs} ms`);
      assert.equal((await limiter.settle(secondPermit)).settled, isHeld, `${stepMs} ms`);

      await world.pass(MINUTE_MS - 1);
      assert.equal((await limiter.peek(job)).remaining, isHeld ? 1 : 2, "one ttl from then");
      await world.pass(1);
      assert.equal((await limiter.peek(job)).remaining, 2);
      await world.pass(-stepMs - MINUTE_MS);
    }
  });
});

inEveryWorld("more permits than the script reads at once", (world) => {
  test("a large cost waits until enough of them have ended", async () => {
    const limiter = world.open({ job: { limits: [concurrency({ limit: 40, ttl: "1s" })] } });
    for (let count = 0; count < 40; count += 1) {
      await limiter.reserve(job);
      await world.pass(10);
    }

    // The 35th permit was taken 60 ms ago, and lasts a second.
    assert.equal((await limiter.reserve({ ...job, cost: 35 })).retryAfterMs, 1_000 - 60);
  });
});

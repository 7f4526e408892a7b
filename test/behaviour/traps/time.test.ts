// Traps of time and change: unstable retry times, reloaded limits, denials that outlive their reason, and clock steps.
//
// A trap is a mistake that other rate limiters have made; test/README.md lists them by number. The tests run in two
// "worlds", in memory and on a real Redis, on a clock that only `world.pass()` moves. A negative time sets it back.
// Most tests run for each algorithm: `limitOf(n)` allows n units, and `overMs` is the longest time until such a limit
// has fully recovered.

import assert from "node:assert/strict";
import { concurrency, type Limit } from "tidegate";
import { test } from "vitest";
import { splitId } from "../../../packages/tidegate/test/support/split-id.ts";
import { ALGORITHMS, inEveryWorld } from "./worlds.ts";

const request = { policy: "api", key: "k" };
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const OVER_A_YEAR_MS = 400 * 24 * HOUR_MS;

inEveryWorld("time", (world) => {
  for (const { name, limitOf, overMs } of ALGORITHMS) {
    const open = (...limits: Limit[]) => world.open({ api: { limits } });

    test(`trap 5: retry and reset times are exact and stable: ${name}`, async () => {
      const limiter = open(limitOf(7));
      await limiter.check({ ...request, cost: 5 });
      await world.pass(1_234);
      const denied = await limiter.check({ ...request, cost: 4 });
      assert.equal(denied.allowed, false);

      // While time passes, both waits keep ending at the same instant.
      const resetInstants: number[] = [];
      let passedMs = 0;
      for (const stepMs of [0, 1, 700, 13, 2_000]) {
        await world.pass(stepMs);
        passedMs += stepMs;
        const peeked = await limiter.peek({ ...request, cost: 4 });
        if (!peeked.allowed) assert.equal(peeked.retryAfterMs! + passedMs, denied.retryAfterMs);
        resetInstants.push(peeked.resetAfterMs + passedMs);
      }
      assert.equal(new Set(resetInstants).size, 1, resetInstants.join(" "));

      await world.pass(denied.retryAfterMs! - passedMs - 1);
      assert.equal((await limiter.check({ ...request, cost: 4 })).allowed, false, "1 ms before");
      await world.pass(1);
      const allowed = await limiter.check({ ...request, cost: 4 });
      assert.equal(allowed.allowed, true, "exactly then");

      await world.pass(allowed.resetAfterMs);
      assert.equal((await limiter.peek({ ...request, cost: 0 })).remaining, 7, "as if never used");
    });

    test(`trap 6: a denial ends if the limit is raised, and its numbers belong to one limit: ${name}`, async () => {
      const limiter = open(limitOf(5));
      await limiter.check({ ...request, cost: 5 });
      for (let time = 0; time < 3; time += 1) {
        const denied = await limiter.check(request);
        const { limitName, limit, remaining } = denied;
        assert.deepEqual(
          { allowed: denied.allowed, limitName, limit, remaining },
          { allowed: false, limitName: "api", limit: 5, remaining: 0 },
        );
      }

      limiter.setPolicy("api", { limits: [limitOf(8)] });
      const allowed = await limiter.check(request);
      assert.partialDeepStrictEqual(allowed, { allowed: true, limit: 8, remaining: 8 - 5 - 1 });

      // Two more units use up the old limit. The new one has 4 left, so both deny 5, and the old one is reported.
      limiter.setPolicy("api", { limits: [limitOf(8), { ...limitOf(6), name: "new" }] });
      await limiter.check({ ...request, cost: 2 });
      const denied = await limiter.check({ ...request, cost: 5 });
      assert.equal(denied.limitName, limiter.describe("api").limits[0]!.name);
      assert.equal(denied.limit, 8);
      assert.equal(denied.remaining, 0);
    });

    test(`trap 7: a reloaded limit applies at once and keeps the consumption: ${name}`, async () => {
      const limiter = open(limitOf(10));
      await limiter.check({ ...request, cost: 6 });

      limiter.setPolicy("api", { limits: [limitOf(8)] });
      const lowered = await limiter.check({ ...request, cost: 3 });
      assert.partialDeepStrictEqual(lowered, { allowed: false, limit: 8, remaining: 8 - 6 });

      limiter.setPolicy("api", { limits: [limitOf(50)] });
      assert.equal((await limiter.check({ ...request, cost: 3 })).remaining, 50 - 6 - 3);

      limiter.setPolicy("api", { limits: [limitOf(1)] });
      assert.equal((await limiter.check(request)).allowed, false);
    });

    test(`trap 28: a request id repeated after the stated wait is allowed: ${name}`, async () => {
      const limiter = world.open({ api: { limits: [limitOf(600)], idTtl: "1d" } });
      for (const ask of [limiter.check, limiter.reserve]) {
        for (const cost of [2, 300]) {
          await limiter.reset(request);
          await limiter.check({ ...request, cost: 600 });
          const id = `${ask.name}-${cost}`;
          const options = ask === limiter.check ? { id } : ({ id, ttl: "1d" } as const);
          const askWithId = () => ask({ ...request, cost }, options);

          const denied = await askWithId();
          assert.equal(denied.allowed, false);

          await world.pass(denied.retryAfterMs! - 1);
          assert.equal((await askWithId()).allowed, false, "1 ms before");
          await world.pass(1);
          const allowed = await askWithId();
          assert.equal(allowed.allowed, true, "exactly then");
          assert.deepEqual(await askWithId(), allowed, "charged once");
        }
      }
    });

    test(`trap 15: a clock step back allows no flood and locks nobody out: ${name}`, async () => {
      for (const backMs of [1, 5_000, MINUTE_MS - 1, HOUR_MS, OVER_A_YEAR_MS]) {
        const limiter = open(limitOf(6));
        await limiter.check({ ...request, cost: 6 });

        await world.pass(-backMs);
        const denied = await limiter.check(request);
        assert.equal(denied.allowed, false, `${backMs} ms back: no flood`);
        assert.ok(
          denied.retryAfterMs! <= 2 * overMs,
          `${denied.retryAfterMs} ms after ${backMs} ms back`,
        );

        await world.pass(2 * overMs);
        assert.equal((await limiter.check({ ...request, cost: 6 })).allowed, true, "no lock-out");

        // Undo the step for the next case.
        await world.pass(backMs + 1_000);
      }
    });

    test(`trap 15: a clock step forward and back again refills a limit only once: ${name}`, async () => {
      const limiter = open(limitOf(6));
      await limiter.check({ ...request, cost: 6 });

      await world.pass(OVER_A_YEAR_MS);
      assert.equal((await limiter.check({ ...request, cost: 6 })).allowed, true, "a long pause");
      assert.equal(
        (await limiter.check(request)).allowed,
        false,
        "the pause gives no more than the limit",
      );

      await world.pass(-OVER_A_YEAR_MS);
      assert.equal((await limiter.check(request)).allowed, false, "the step back gives nothing");
    });
  }

  test("trap 28: a denial that no wait ends is remembered under its id for ten seconds", async () => {
    const { limitOf } = ALGORITHMS[0]!;
    const limiter = world.open({ api: { limits: [limitOf(5)] } });
    const withId = { ...request, cost: 6, id: "r" };

    // A cost of 6 never fits a limit of 5.
    assert.equal((await limiter.check(...splitId(withId))).retryAfterMs, null);

    // Now it would fit, but the id is denied for the rest of its ten seconds.
    limiter.setPolicy("api", { limits: [limitOf(10)] });
    await world.pass(1_000);
    assert.equal((await limiter.check(...splitId(withId))).retryAfterMs, 9_000);
    await world.pass(8_999);
    assert.equal((await limiter.check(...splitId(withId))).retryAfterMs, 1);
    await world.pass(1);
    assert.equal((await limiter.check(...splitId(withId))).allowed, true);
  });

  test("trap 15: a clock step neither frees a permit early nor keeps it forever", async () => {
    const limiter = world.open({ job: { limits: [concurrency({ limit: 1, ttl: "1m" })] } });
    const job = { policy: "job", key: "k" };
    for (const backMs of [1, 30_000, HOUR_MS, OVER_A_YEAR_MS]) {
      const permit = await limiter.reserve(job);
      assert.equal(permit.allowed, true);

      await world.pass(-backMs);
      const denied = await limiter.reserve(job);
      assert.equal(denied.allowed, false, `${backMs} ms back`);
      assert.ok(denied.resetAfterMs <= 2 * MINUTE_MS, `${denied.resetAfterMs} ms`);

      await world.pass(denied.resetAfterMs);
      assert.equal(await limiter.extend(permit), false, "its ttl has ended");
      await world.pass(backMs);
    }
  });

  test("trap 15: after a clock step, reservations are settled once and ids charged once", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(10)] } });
      const reservation = await limiter.reserve({ ...request, cost: 6 }, { ttl: "1d" });
      const firstDecision = await limiter.check({ ...request, cost: 1 }, { id: "r" });

      await world.pass(-5_000);
      assert.deepEqual(
        await limiter.check({ ...request, cost: 1 }, { id: "r" }),
        firstDecision,
        name,
      );
      assert.equal((await limiter.settle(reservation, 2)).settled, true);
      const { remaining } = await limiter.settle(reservation, 0);
      // A window has 10 - 2 - 1 = 7 left. A bucket has lost a unit of refill, and a queue does not give the 4 back.
      assert.ok(remaining >= 2 && remaining <= 7, `${name}: ${remaining}`);
      await world.pass(5_000);
    }
  });
});

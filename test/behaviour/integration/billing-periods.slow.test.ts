// Calendar windows as billing periods, in memory and on Redis. A period begins on a billing day (`startsOn`) at a time
// of day (`startsAt`). If the billing day moves, each used unit still counts until the end of the period in which it
// was taken. Each test starts at midnight UTC on 1 March 2026, and a quota is 1,000 a month unless it says otherwise.

import assert from "node:assert/strict";
import { type CalendarWindowOptions, calendarWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createSeededRandom } from "../../../packages/simulator/src/world/seeded-random.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const DAY_US = 1_000 * DAY_MS;

/** Returns the time between two midnights of 2026, written as "MM-DD". */
const between = (from: string, to: string) => Date.parse(`2026-${to}`) - Date.parse(`2026-${from}`);

const quota = (options: Partial<CalendarWindowOptions>) =>
  policyOf([calendarWindow({ name: "quota", limit: 1_000, per: "month", ...options })]);
const billedOn5th = quota({ startsOn: 5 });
const billedOn20th = quota({ startsOn: 20 });

/** Returns the next midnight at which a month reaches the day `startsOn`. */
function periodEndMs(nowMs: number, startsOn: number): number {
  const now = new Date(nowMs);
  const monthsAhead = now.getUTCDate() >= startsOn ? 1 : 0;
  return Date.UTC(now.getUTCFullYear(), now.getUTCMonth() + monthsAhead, startsOn);
}
interface Charge {
  readonly cost: number;
  readonly endMs: number;
}

/** The model of the random test: each charge counts until its own end. */
function unitsInUse(charges: readonly Charge[], atMs: number): number {
  return charges.reduce((sum, { cost, endMs }) => sum + (endMs > atMs ? cost : 0), 0);
}

/** Returns the wait until no more than `maxUsed` units are in use. */
function waitForRoomMs(charges: readonly Charge[], nowMs: number, maxUsed: number): number {
  const instants = [nowMs, ...charges.map(({ endMs }) => Math.max(endMs, nowMs))];
  return Math.min(...instants.filter((ms) => unitsInUse(charges, ms) <= maxUsed)) - nowMs;
}

inEveryStore("billing periods", ({ check, peek, pass, run }) => {
  // An estimate of 90 is settled to 1, beside 300 units of the new period. That one unit counts until 5 March.
  for (const { settledDay, left } of [
    { settledDay: 4, left: 1_000 - 300 - 1 },
    { settledDay: 5, left: 1_000 - 300 },
  ]) {
    test(`an estimate of 4 March is settled on the ${settledDay}th, after the billing day has moved`, async () => {
      await pass(between("03-01", "03-04"));
      const record = { id: "r", ttlUs: 2 * DAY_US, holds: true };
      await run({
        kind: "take",
        parts: [partOf(billedOn5th, 90)],
        record,
        receiptUs: record.ttlUs,
      });

      await pass((settledDay - 4) * DAY_MS);
      await check(billedOn20th, 300);

      const parts = [{ ...partOf(billedOn20th, 90), used: 1 }];
      assert.equal((await run({ kind: "settle", parts, id: "r" })).decision.remaining, left);
    });
  }

  test("a period begins at its time of day", async () => {
    const policy = quota({ startsOn: 1, startsAt: "14:30:05" });
    const waitMs = 14.5 * HOUR_MS + 5_000;

    assert.equal((await check(policy, 1_000)).resetAfterMs, waitMs);

    await pass(waitMs - 1);
    assert.equal((await check(policy)).retryAfterMs, 1);

    await pass(1);
    assert.equal((await check(policy)).resetAfterMs, 31 * DAY_MS);
  });

  test("a time of day that a clock change skips or repeats begins one period", async () => {
    const policy = quota({ per: "day", startsAt: "02:30", timeZone: "Europe/Berlin" });
    await pass(between("03-01", "03-29"));
    assert.equal((await check(policy)).resetAfterMs, HOUR_MS, "29 March has no 02:30");

    await pass(between("03-29", "10-25"));
    assert.equal((await check(policy)).resetAfterMs, HOUR_MS / 2, "25 October has it twice");

    await pass(HOUR_MS / 2);
    assert.equal((await check(policy)).resetAfterMs, 25 * HOUR_MS);
  });

  for (const day of [12, 20, 25]) {
    test(`used units end with their own period, if the billing day moves on ${day} March`, async () => {
      await pass(between("03-01", "03-10"));
      await check(billedOn5th, 1_000);
      await pass(between("03-10", `03-${day}`));

      const until5AprilMs = between(`03-${day}`, "04-05");
      assert.equal((await peek(billedOn20th)).retryAfterMs, until5AprilMs);
      assert.equal((await check(billedOn20th)).retryAfterMs, until5AprilMs);

      await pass(until5AprilMs - 1);
      assert.equal((await check(billedOn20th)).retryAfterMs, 1);

      await pass(1);
      assert.partialDeepStrictEqual(await check(billedOn20th), {
        remaining: 999,
        resetAfterMs: between("04-05", "04-20"),
      });
    });
  }

  test("used units count after the billing day moves and returns, also after a time without the limit", async () => {
    await pass(between("03-01", "03-10"));
    await check(billedOn5th, 400);
    await check(policyOf([tokenBucket({ name: "other", capacity: 5, refill: "5/s" })]));
    await check(billedOn20th, 300);

    assert.equal((await peek(billedOn5th)).remaining, 1_000 - 400 - 300);

    // The 300 units end on 20 March, and the 400 on 5 April.
    await pass(between("03-10", "03-25"));
    assert.partialDeepStrictEqual(await check(billedOn5th), {
      remaining: 1_000 - 400 - 1,
      resetAfterMs: between("03-25", "04-05"),
    });
  });

  test("a period of another length has a count of its own", async () => {
    await check(billedOn5th, 1_000);
    assert.equal((await check(quota({ per: "day" }))).remaining, 999);
    assert.equal((await check(billedOn5th)).allowed, false);
  });
});

inEveryStore("a new billing day", ({ check, pass, run }) => {
  test("an upgrade with a new billing day allows its limit once, and old units end with their period", async () => {
    const paid = quota({ limit: 2_000, startsOn: 20, keepPrevious: true });
    const read = async () =>
      (await run({ kind: "usage", part: partOf(paid, 0) })).usage!.limits[0]!;

    // On 10 March, one unit is used in the period that ends on 1 April. On 20 March, the key pays.
    await pass(between("03-01", "03-10"));
    await check(quota({}));
    await pass(between("03-10", "03-20"));

    assert.equal((await read()).periodEnd, "2026-04-20T00:00:00.000Z");
    // The old unit leaves room for 1,999. It ends on 1 April, and the new ones on 20 April.
    assert.equal((await check(paid, 1_999)).remaining, 0);
    assert.equal((await check(paid, 1)).retryAfterMs, between("03-20", "04-01"));
    assert.equal((await check(paid, 2)).retryAfterMs, between("03-20", "04-20"));

    await pass(between("03-20", "04-01"));
    assert.equal((await read()).previous, 1);
    assert.equal((await check(paid)).allowed, true);
    assert.equal((await check(paid)).retryAfterMs, between("04-01", "04-20"));

    await pass(between("04-01", "04-20"));
    const { used, previous } = await read();
    assert.deepEqual({ used, previous }, { used: 0, previous: 2_000 });
  });

  test("after a third billing day, the units of the first two end together", async () => {
    await check(billedOn5th, 600);
    await check(billedOn20th, 400);
    // The 600 units would end on 5 March, but now last until 20 March.
    assert.equal((await check(quota({ startsOn: 25 }))).retryAfterMs, between("03-01", "03-20"));
  });

  for (const name of ["quota", undefined])
    test(`in a random history, each unit ends with its own period, ${name ? "with" : "without"} a name`, async () => {
      const random = createSeededRandom(66);
      const below = (max: number) => Math.floor(random.next() * max);
      let nowMs = Date.UTC(2026, 2);
      const charges: Charge[] = [];

      for (let step = 0; step < 300; step += 1) {
        const { startsOn, limit } = below(2)
          ? { startsOn: 5, limit: 60 }
          : { startsOn: 20, limit: 100 };
        const cost = 1 + below(40);

        const waitMs = waitForRoomMs(charges, nowMs, limit - cost);
        if (waitMs === 0) charges.push({ cost, endMs: periodEndMs(nowMs, startsOn) });

        const { retryAfterMs, remaining } = await check(quota({ name, startsOn, limit }), cost);
        assert.deepEqual(
          { retryAfterMs, remaining },
          { retryAfterMs: waitMs, remaining: Math.max(limit - unitsInUse(charges, nowMs), 0) },
          `step ${step}`,
        );

        const passedMs = below(6) * DAY_MS;
        nowMs += passedMs;
        await pass(passedMs);
      }
    });
});

// Calendar windows as billing periods, in memory and on Redis: a time of day, and a billing day that moves.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type CalendarWindowOptions, calendarWindow, tokenBucket } from "tidegate";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

const quota = (options: Partial<CalendarWindowOptions>) =>
  policyOf([calendarWindow({ name: "quota", limit: 1_000, per: "month", ...options })]);
const [fifth, twentieth] = [quota({ startsOn: 5 }), quota({ startsOn: 20 })];

// Each test starts on 1 March 2026.
inEveryStore("billing periods", ({ check, peek, pass, run }) => {
  for (const [settledDay, left] of [
    [4, 699],
    [5, 700],
  ] as const) {
    test(`an estimate of 4 March is settled on the ${settledDay}th, after the billing day has moved`, async () => {
      await pass(3 * DAY_MS);
      const record = { id: "r", ttlUs: 2_000 * DAY_MS, holds: true };
      await run({ kind: "take", parts: [partOf(fifth, 90)], record, receiptUs: record.ttlUs });
      await pass((settledDay - 4) * DAY_MS);
      await check(twentieth, 300);
      const parts = [{ ...partOf(twentieth, 90), used: 1 }];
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
    await pass(28 * DAY_MS);
    assert.equal((await check(policy)).resetAfterMs, HOUR_MS, "29 March has no 02:30");
    await pass(210 * DAY_MS);
    assert.equal((await check(policy)).resetAfterMs, HOUR_MS / 2, "25 October has it twice");
    await pass(HOUR_MS / 2);
    assert.equal((await check(policy)).resetAfterMs, 25 * HOUR_MS);
  });

  for (const day of [12, 20, 25]) {
    test(`used units end with their own period, if the billing day moves on ${day} March`, async () => {
      await pass(9 * DAY_MS);
      await check(fifth, 1_000);
      await pass((day - 10) * DAY_MS);
      const untilFifth = (36 - day) * DAY_MS;
      assert.equal((await peek(twentieth)).retryAfterMs, untilFifth);
      assert.equal((await check(twentieth)).retryAfterMs, untilFifth);
      await pass(untilFifth - 1);
      assert.equal((await check(twentieth)).retryAfterMs, 1);
      await pass(1);
      const { remaining, resetAfterMs } = await check(twentieth);
      assert.deepEqual([remaining, resetAfterMs], [999, 15 * DAY_MS]);
    });
  }

  test("a move and its undo hand out nothing, also after a time without the limit", async () => {
    await pass(9 * DAY_MS);
    await check(fifth, 400);
    await check(policyOf([tokenBucket({ name: "other", capacity: 5, refill: "5/s" })]));
    await check(twentieth, 300);
    await pass(15 * DAY_MS);
    const { remaining, resetAfterMs } = await check(fifth);
    assert.deepEqual([remaining, resetAfterMs], [299, 11 * DAY_MS]);
  });

  test("a period of another length does not run to its end", async () => {
    await check(fifth, 1_000);
    assert.equal((await check(quota({ per: "day" }))).retryAfterMs, DAY_MS);
  });
});

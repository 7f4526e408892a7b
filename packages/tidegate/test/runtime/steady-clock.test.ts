// A limiter needs three readings of a clock: now(), the wall clock; steady(), which only counts time that passes; and
// `steppedUs`, the sum of all changes of the wall clock. withSteady() derives those that an application's clock lacks.
// It takes differences of up to 50 ms for jitter, not for a change.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, manualClock, memoryStore } from "tidegate";
import { test } from "vitest";
import { withSteady } from "../../src/runtime/steady-clock.ts";
import { createSystemClock } from "../../src/runtime/system-clock.ts";

test("a complete clock is used unchanged", () => {
  const clock = createSystemClock();
  assert.equal(withSteady(clock), clock);
});

test("a clock without steady() uses the wall clock, without steps back", () => {
  const wall = manualClock();
  const clock = withSteady(wall);
  const began = clock.steady();

  for (const { stepUs, passedUs, steppedUs } of [
    { stepUs: 0, passedUs: 0, steppedUs: 0 },
    { stepUs: 1_000, passedUs: 1_000, steppedUs: 0 },
    // Jitter at first. With the next step, the two add up to an hour back.
    { stepUs: -50_000, passedUs: 1_000, steppedUs: 0 },
    { stepUs: -3_599_950_000, passedUs: 1_000, steppedUs: -3_600_000_000 },
    // Each step forward is time that has passed, however large.
    { stepUs: 250, passedUs: 1_250, steppedUs: -3_600_000_000 },
    { stepUs: 0, passedUs: 1_250, steppedUs: -3_600_000_000 },
    { stepUs: 60_000_000, passedUs: 60_001_250, steppedUs: -3_600_000_000 },
  ]) {
    wall.setUs(wall.now() + stepUs);
    assert.equal(clock.steady() - began, passedUs, `after a step of ${stepUs} us`);
    assert.equal(clock.now(), wall.now());
    assert.equal(clock.steppedUs, steppedUs);
  }
});

test("a clock with steady() shows changes of the wall clock, but not its jitter", () => {
  const wall = manualClock();
  // No time passes on this clock, so each move of now() is a change of the wall clock.
  const clock = withSteady({ now: wall.now, steady: () => 7 });

  for (const { changeUs, steppedUs } of [
    { changeUs: 50_000, steppedUs: 0 },
    { changeUs: 1_000_000, steppedUs: 1_050_000 },
    { changeUs: -2_000_000, steppedUs: -950_000 },
  ]) {
    wall.setUs(wall.now() + changeUs);
    assert.equal(clock.now(), wall.now());
    assert.equal(clock.steppedUs, steppedUs);
  }
});

test("a clock in another unit is rejected", () => {
  const limits = [fixedWindow({ limit: 1, window: "1m" })];
  const messageStart =
    "clock must be a clock in whole microseconds, such as { now: () => 1_000 * Date.now() }, got ";
  const wrongReadings = [
    [() => Date.now(), /^\d{13} \(milliseconds\)$/],
    [() => Math.round(Date.now() / 1_000), /^\d{10} \(seconds\)$/],
    [() => Date.now() + 0.5, /^\d{13}\.5$/],
    [() => process.hrtime.bigint(), /^\d+n$/],
    [() => new Date(0), /^an instance of Date$/],
    [() => Number.NaN, /^NaN$/],
  ] as const;

  for (const [now, got] of wrongReadings) {
    const clock = { now } as never;
    for (const create of [
      () => createLimiter({ policies: { api: { limits } }, clock }),
      () => memoryStore({ clock }),
    ]) {
      assert.throws(create, ({ message, field }: Error & { field?: string }) => {
        assert.equal(field, "clock");
        assert.ok(message.startsWith(messageStart), message);
        assert.match(message.slice(messageStart.length), got);
        return true;
      });
    }
  }
});

test("a clock in microseconds is accepted from 1970 to 2100", () => {
  for (const startUs of [0, 1, Date.now() * 1_000, Date.UTC(2100, 0, 1) * 1_000]) {
    memoryStore({ clock: manualClock(startUs / 1_000) });
  }
});

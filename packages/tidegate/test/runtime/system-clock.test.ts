// The system clock reads the monotonic time and adds offsets, which it compares with the wall clock once a second. So
// now() is smooth, and follows a step of the wall clock within a second. steady() ignores such steps, but includes the
// time that the machine sleeps, which only the uptime shows. Under fake timers, both follow the fake `Date`.
// Needs its own process: it replaces the clock, which a limiter of an earlier file may still read.

import assert from "node:assert/strict";
import os from "node:os";
import { mock } from "node:test";
import { eventually } from "tidegate-test-support/eventually";
import { afterEach, test, vi } from "vitest";
import { createSystemClock } from "../../src/runtime/system-clock.ts";

const START_MS = Date.UTC(2026, 0, 1);
const HOUR_MS = 3_600_000;
const HOUR_US = 1_000 * HOUR_MS;
const DAY_MS = 24 * HOUR_MS;
/** A change of the wall clock that is too small to be followed. */
const DRIFT_MS = 40;

afterEach(() => {
  vi.unstubAllGlobals();
});

/** Creates the clock of a machine that can sleep, and whose wall clock can be changed. */
function createMachine() {
  let monotonicMs = 1_000;
  let wallMs = START_MS;
  let uptimeMs = 5_000;
  vi.spyOn(performance, "now").mockImplementation(() => monotonicMs);
  vi.spyOn(Date, "now").mockImplementation(() => wallMs);
  // macOS rounds it to seconds.
  vi.spyOn(os, "uptime").mockImplementation(() => Math.floor(uptimeMs / 1_000));
  const clock = createSystemClock();
  const startUs = clock.steady();
  return {
    clock,
    pass(milliseconds: number) {
      monotonicMs += milliseconds;
      wallMs += milliseconds;
      uptimeMs += milliseconds;
    },
    sleep(milliseconds: number) {
      wallMs += milliseconds;
      uptimeMs += milliseconds;
    },
    stepWallClock(milliseconds: number) {
      wallMs += milliseconds;
    },
    /** What now() and steady() show, in milliseconds since the start. */
    wallMs: () => clock.now() / 1_000 - START_MS,
    passedMs: () => (clock.steady() - startUs) / 1_000,
  };
}

test("runs on the monotonic clock, and follows the wall clock", () => {
  const { clock, pass, stepWallClock, sleep, wallMs } = createMachine();
  assert.equal(wallMs(), 0);
  pass(0.25);
  assert.equal(wallMs(), 0.25, "in microseconds");

  stepWallClock(DRIFT_MS);
  pass(10_000);
  assert.equal(wallMs(), 10_000.25, "a little drift is not followed");
  pass(1_000.5);
  assert.equal(wallMs(), 11_000.75);

  stepWallClock(HOUR_MS);
  pass(900);
  assert.equal(wallMs(), 11_900.75, "a step is not seen at once");
  pass(200);
  assert.equal(
    wallMs(),
    12_100.75 + DRIFT_MS + HOUR_MS,
    "but within a second, together with the drift",
  );

  stepWallClock(-2 * HOUR_MS);
  pass(1_001);
  assert.equal(wallMs(), 13_101.75 + DRIFT_MS - HOUR_MS, "backwards too");

  sleep(DAY_MS);
  pass(1_001);
  assert.equal(wallMs(), 14_102.75 + DRIFT_MS - HOUR_MS + DAY_MS);
  assert.ok(Number.isInteger(clock.now()));
});

test("durations include the time that the machine sleeps, but no change of the wall clock", () => {
  const { clock, pass, stepWallClock, sleep, passedMs } = createMachine();
  pass(0.25);
  assert.equal(passedMs(), 0.25, "in microseconds");

  for (const changeMs of [-HOUR_MS, HOUR_MS, 11_000, -11_000]) {
    stepWallClock(changeMs);
    pass(1_500);
    // The clock notices a step only when it is read.
    clock.now();
  }
  assert.equal(passedMs(), 0.25 + 4 * 1_500);
  assert.equal(clock.steppedUs, 0, "the changes add up to 0");

  sleep(60_000);
  pass(1_500);
  const passed = passedMs();
  // 67.5 s have passed, but the uptime may show up to a second less of the sleep.
  assert.ok(passed > 66_500 && passed <= 67_500.25, `${passed} ms, with a sleep of a minute`);
  assert.ok(Math.abs(clock.steppedUs) < 1_000_000);

  pass(1_500);
  assert.equal(passedMs(), passed + 1_500, "it counts once");
});

for (const isCreatedFirst of [true, false]) {
  test(`follows fake timers that begin ${isCreatedFirst ? "after" : "before"} it, and outlasts them`, async () => {
    const earlyClock = createSystemClock();
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() });
    const clock = isCreatedFirst ? earlyClock : createSystemClock();
    const startUs = clock.steady();

    vi.advanceTimersByTime(HOUR_MS);
    assert.equal(clock.now(), 1_000 * Date.now());
    const fakeUs = clock.steady();
    assert.equal(fakeUs - startUs, HOUR_US);

    vi.useRealTimers();
    assert.ok(clock.steady() >= fakeUs, "the way back is a change of the wall clock");
    assert.ok(clock.steppedUs < -3_000_000_000);
    await eventually(() => assert.ok(clock.steady() > fakeUs + 2_000));
  });
}

test("follows the fake timers of node:test", (t) => {
  const clock = createSystemClock();
  mock.timers.enable({ apis: ["Date"], now: Date.now() });
  t.onTestFinished(() => mock.timers.reset());
  const startUs = clock.steady();

  mock.timers.tick(HOUR_MS);
  assert.equal(clock.now(), 1_000 * Date.now());
  assert.equal(clock.steady() - startUs, HOUR_US);
});

for (const isCreatedFirst of [true, false]) {
  test(`a host that wraps Date ${isCreatedFirst ? "after" : "before"} its creation leaves it steady`, () => {
    const early = isCreatedFirst ? createMachine() : undefined;
    // Another Date, but with the same now(). It must not be taken for fake timers.
    vi.stubGlobal("Date", new Proxy(Date, {}));
    const { pass, stepWallClock, passedMs } = early ?? createMachine();

    stepWallClock(11_000);
    pass(1_500);
    assert.equal(passedMs(), 1_500);
  });
}

test("the clock follows a subclass of Date, as MockDate installs it", () => {
  let nowMs = Date.now();
  class MockDate extends Date {
    static override now = () => nowMs;
  }
  vi.stubGlobal("Date", MockDate);
  const clock = createSystemClock();
  const before = clock.steady();

  nowMs += 60_000;
  assert.equal(clock.steady() - before, 60_000_000);
});

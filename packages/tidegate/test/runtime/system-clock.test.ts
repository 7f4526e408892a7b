// The real clock, on readings that the test sets: smooth, and never more than a second behind a step.
// Needs its own process: it replaces the clock, which a limiter of an earlier file may still read.

import assert from "node:assert/strict";
import os from "node:os";
import { mock } from "node:test";
import { eventually } from "tidegate-test-support/eventually";
import { afterEach, test, vi } from "vitest";
import { createSystemClock } from "../../src/runtime/system-clock.ts";

const START_MS = Date.UTC(2026, 0, 1);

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
    wallMs: () => clock.now() / 1_000 - START_MS,
    passedMs: () => (clock.steady() - startUs) / 1_000,
  };
}

test("runs on the monotonic clock, and follows the wall clock", () => {
  const { clock, pass, stepWallClock, sleep, wallMs } = createMachine();
  assert.equal(wallMs(), 0);
  pass(0.25);
  assert.equal(wallMs(), 0.25, "in microseconds");

  stepWallClock(40);
  pass(10_000);
  assert.equal(wallMs(), 10_000.25, "a little drift is not followed");
  pass(1_000.5);
  assert.equal(wallMs(), 11_000.75);

  stepWallClock(3_600_000);
  pass(900);
  assert.equal(wallMs(), 11_900.75, "a step is not seen at once");
  pass(200);
  assert.equal(
    wallMs(),
    12_100.75 + 40 + 3_600_000,
    "but within a second, together with the drift",
  );

  stepWallClock(-7_200_000);
  pass(1_001);
  assert.equal(wallMs(), 13_101.75 + 40 - 3_600_000, "backwards too");

  sleep(86_400_000);
  pass(1_001);
  assert.equal(wallMs(), 14_102.75 + 40 - 3_600_000 + 86_400_000);
  assert.ok(Number.isInteger(clock.now()));
});

test("durations include the time that the machine sleeps, but no change of the wall clock", () => {
  const { clock, pass, stepWallClock, sleep, passedMs } = createMachine();
  pass(0.25);
  assert.equal(passedMs(), 0.25, "in microseconds");

  for (const changeMs of [-3_600_000, 3_600_000, 11_000, -11_000]) {
    stepWallClock(changeMs);
    pass(1_500);
    clock.now();
  }
  assert.equal(passedMs(), 6_000.25);
  assert.equal(clock.steppedUs, 0, "the changes add up to 0");

  sleep(60_000);
  pass(1_500);
  const passed = passedMs();
  assert.ok(passed > 66_500 && passed <= 67_500.25, `${passed} ms, with a sleep of a minute`);
  assert.ok(Math.abs(clock.steppedUs) < 1_000_000);

  pass(1_500);
  assert.equal(passedMs(), passed + 1_500, "it counts once");
});

for (const isCreatedFirst of [true, false]) {
  test(`follows fake timers that begin ${isCreatedFirst ? "after" : "before"} it, and outlasts them`, async () => {
    const first = createSystemClock();
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() });
    const clock = isCreatedFirst ? first : createSystemClock();
    const startUs = clock.steady();

    vi.advanceTimersByTime(3_600_000);
    assert.equal(clock.now(), 1_000 * Date.now());
    const fakeUs = clock.steady();
    assert.equal(fakeUs - startUs, 3_600_000_000);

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

  mock.timers.tick(3_600_000);
  assert.equal(clock.now(), 1_000 * Date.now());
  assert.equal(clock.steady() - startUs, 3_600_000_000);
});

for (const isCreatedFirst of [true, false]) {
  test(`a host that wraps Date ${isCreatedFirst ? "after" : "before"} its creation leaves it steady`, () => {
    const early = isCreatedFirst ? createMachine() : undefined;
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

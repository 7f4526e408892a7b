// Needs its own process: it replaces the system timer, the wall clock and the reading of CPU time.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { watchFreezes } from "../../src/runtime/freeze-watch.ts";
import { systemTimer } from "../../src/runtime/system.ts";

const CHECK_INTERVAL_MS = 50;

/** Starts a watch in a process whose time the test moves. */
function startWatch() {
  let nowMs = 0;
  let cpuMs = 0;
  let fireTimer = () => {};
  vi.spyOn(Date, "now").mockImplementation(() => nowMs);
  vi.spyOn(process, "cpuUsage").mockImplementation(() => ({ user: 1_000 * cpuMs, system: 0 }));
  vi.spyOn(systemTimer, "after").mockImplementation((_delayMs, work) => {
    fireTimer = work;
    return () => {};
  });

  function pass(ms: number, { isBusy = false, timerRuns = true } = {}): void {
    nowMs += ms;
    if (isBusy) cpuMs += ms;
    if (timerRuns) fireTimer();
  }

  function run(ms: number): void {
    for (let leftMs = ms; leftMs > 0; leftMs -= CHECK_INTERVAL_MS) pass(CHECK_INTERVAL_MS);
  }
  return { watch: watchFreezes(), pass, run };
}

for (const timerRuns of [true, false]) {
  test(`a freeze of a second is claimed once, ${timerRuns ? "after" : "before"} the timer runs`, () => {
    const { watch, pass } = startWatch();

    pass(1_000, { timerRuns });

    assert.deepEqual([watch.claimFreeze(), watch.claimFreeze()], [true, false]);
  });
}

test("short freezes add up", () => {
  const { watch, pass } = startWatch();

  const claims = Array.from({ length: 4 }, () => {
    pass(300);
    return watch.claimFreeze();
  });

  assert.deepEqual(claims, [false, false, false, true]);
});

test("a process that computes for seconds is not frozen", () => {
  const { watch, pass } = startWatch();

  pass(5_000, { isBusy: true });

  assert.equal(watch.claimFreeze(), false);
});

test("a process that mostly runs is not frozen, however often it stands still", () => {
  const { watch, pass, run } = startWatch();

  for (let round = 0; round < 100; round += 1) {
    pass(300);
    assert.equal(watch.claimFreeze(), false);
    run(400);
  }
});

test("an hour's freeze is forgotten once the process has run for over a second", () => {
  const { watch, pass, run } = startWatch();

  pass(3_600_000);
  run(1_100);

  assert.equal(watch.claimFreeze(), false);
});

test("a clock that is set back is no freeze", () => {
  const { watch, pass } = startWatch();

  pass(-3_600_000);

  assert.equal(watch.claimFreeze(), false);
});

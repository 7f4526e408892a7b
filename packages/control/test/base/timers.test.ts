// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { MetricRegistry } from "../../../server/src/telemetry/metric-registry.ts";
import { timersWithTicksOf } from "../../../server/test/long-ticks.ts";
import { inSlices, type Steps } from "../../src/base/slices.ts";
import { systemTimers } from "../../src/base/timers.ts";

/** A calculation that takes `ms` on the clock of `timers`, and may pause after each millisecond. */
function* work(timers: { nowMs: number }, ms: number): Steps {
  for (let step = 0; step < ms; step += 1) {
    timers.nowMs += 1;
    yield;
  }
}

// A slice lasts 2 ms, or a quarter of a tick if that is longer. It grows once two ticks in a row were long.
for (const { tickMs, ticks } of [
  { tickMs: 1, ticks: 500 },
  { tickMs: 200, ticks: 21 },
] as const) {
  test(`a second of work takes ${ticks} ticks of ${tickMs} ms`, async () => {
    const timers = timersWithTicksOf(tickMs);

    await inSlices(work(timers, 1_000), timers);

    assert.equal(timers.ticks, ticks);
  });
}

test("one long tick does not lengthen a slice", async () => {
  const timers = timersWithTicksOf(1);

  const done = inSlices(work(timers, 1_000), timers);
  timers.nowMs += 700;
  await done;

  assert.equal(timers.ticks, 500);
});

test("many calculations do not lengthen each other's slices", async () => {
  const timers = timersWithTicksOf(200);

  await Promise.all(Array.from({ length: 10 }, () => inSlices(work(timers, 1_000), timers)));

  const workMsPerTick = (10 * 1_000) / timers.ticks;
  assert.ok(workMsPerTick < 200 / 2, `${timers.ticks} ticks`);
});

test("a scrape under overload does not take a tick for each metric", async () => {
  const timers = timersWithTicksOf(200);
  const metrics = new MetricRegistry();
  metrics.add(function* () {
    let count = 0;
    for (const _ of work(timers, 100)) yield { name: `m${count++}`, help: "", samples: 1 };
  });

  assert.match(await metrics.write(timers), /^m99 1$/m);
  assert.equal(timers.ticks, 3);
});

test("an aligned timer runs once at each multiple of the wall clock, also if it fires early", () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  let wallMs = 47_000;
  vi.spyOn(Date, "now").mockImplementation(() => wallMs);
  const runs: number[] = [];
  const stop = systemTimers.every(10_000, () => runs.push(wallMs), { isAligned: true });
  const pass = ({ timerMs, newWallMs }: { timerMs: number; newWallMs: number }) => {
    wallMs = newWallMs;
    vi.advanceTimersByTime(timerMs);
  };

  pass({ timerMs: 3_000, newWallMs: 50_200 });
  // The timer fires a millisecond early.
  pass({ timerMs: 9_800, newWallMs: 59_999 });
  pass({ timerMs: 1, newWallMs: 60_000 });
  stop();
  pass({ timerMs: 10_000, newWallMs: 70_000 });

  assert.deepEqual(runs, [50_200, 60_000]);
});

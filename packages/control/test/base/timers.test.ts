// Long calculations run in slices, so that requests are served between them. After each slice the calculation waits for
// a tick of the event loop. `timersWithTicksOf` gives each tick a fixed length on a virtual clock, and counts the
// ticks. The last test is about timers that are aligned to the wall clock.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { MetricRegistry } from "../../../server/src/telemetry/metric-registry.ts";
import { timersWithTicksOf } from "../../../server/test/long-ticks.ts";
import { inSlices, type Steps } from "../../src/base/slices.ts";
import { systemTimers } from "../../src/base/timers.ts";

/** A calculation that takes `durationMs` on the clock of `timers`, and may pause after each millisecond. */
function* work(timers: { nowMs: number }, durationMs: number): Steps {
  for (let step = 0; step < durationMs; step += 1) {
    timers.nowMs += 1;
    yield;
  }
}

// A slice lasts 2 ms, or a quarter of a tick if that is longer. It grows once two ticks in a row were long.
for (const { tickMs, ticks } of [
  // 1,000 ms in slices of 2 ms.
  { tickMs: 1, ticks: 500 },
  // About 1,000 ms in slices of 50 ms, after the short first ones.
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
  // Something else holds up the event loop, once.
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
  // 100 metrics, each of which takes a millisecond to collect.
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
  const firedAtMs: number[] = [];
  const stop = systemTimers.every(10_000, () => firedAtMs.push(wallMs), { isAligned: true });
  // Advances the timers and the wall clock separately, since the two drift apart on a real machine.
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

  assert.deepEqual(firedAtMs, [50_200, 60_000]);
});

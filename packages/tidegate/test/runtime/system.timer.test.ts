// The platform's timer, on a platform with a manual clock.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { systemTimer } from "../../src/runtime/system.ts";
import { heapUsed } from "../support/heap-used.ts";
import { settled } from "../support/manual-timer.ts";

const DAY_MS = 86_400_000;

test("runs a callback once after its delay, unless it is cancelled", () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  let runs = 0;
  const count = () => {
    runs += 1;
  };
  systemTimer.after(1_000, count);
  const cancel = systemTimer.after(1_000, count);

  vi.advanceTimersByTime(999);
  cancel();
  assert.equal(runs, 0);

  vi.advanceTimersByTime(1);
  assert.equal(runs, 1);

  cancel();
  vi.advanceTimersByTime(10_000);
  assert.equal(runs, 1);
});

test("supports delays longer than the maximum of setTimeout, 25 days", () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const longestMs = 2 ** 31 - 1;
  const runs: string[] = [];
  systemTimer.after(25 * DAY_MS, () => runs.push("25"));
  systemTimer.after(90 * DAY_MS, () => runs.push("90"));
  const cancel = systemTimer.after(90 * DAY_MS, () => runs.push("cancelled"));

  vi.advanceTimersByTime(longestMs);
  vi.advanceTimersByTime(25 * DAY_MS - longestMs - 1);
  assert.deepEqual(runs, []);
  vi.advanceTimersByTime(1);
  assert.deepEqual(runs, ["25"]);

  cancel();
  vi.advanceTimersByTime(2 * longestMs - 25 * DAY_MS);
  vi.advanceTimersByTime(longestMs);
  vi.advanceTimersByTime(90 * DAY_MS - 3 * longestMs - 1);
  assert.deepEqual(runs, ["25"]);
  vi.advanceTimersByTime(1);
  assert.deepEqual(runs, ["25", "90"]);
});

test("cancelled timers with long delays leave nothing behind", async () => {
  const before = heapUsed();
  // As for requests that each wait until a deadline of their own.
  for (let index = 0; index < 30_000; index += 1) {
    const cancel = systemTimer.after(DAY_MS + index, () => {});
    cancel();
  }
  await settled();
  const bytes = heapUsed() - before;
  assert.ok(bytes < 1_500_000, `${bytes} bytes`);
});

test("ticks still end if the library was loaded under the fake timers of a test", async () => {
  const fake = vi.spyOn(globalThis, "setImmediate").mockReturnValue(undefined as never);
  const { systemScheduler } = await import(
    `${import.meta.resolve("../../src/runtime/system.ts")}?again`
  );
  fake.mockRestore();

  const work = vi.fn();
  systemScheduler.afterTick(work);
  await settled();
  assert.equal(work.mock.calls.length, 1);
});

// systemTimer wraps setTimeout, which runs a delay of more than 2³¹ − 1 ms, almost 25 days, at once. So it covers a
// longer one with a chain of timeouts. systemScheduler runs work at the end of the event loop's tick.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { systemTimer } from "../../src/runtime/system.ts";
import { heapUsed } from "../support/heap-used.ts";
import { settled } from "../support/manual-timer.ts";

const DAY_MS = 86_400_000;
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

test("runs a callback once after its delay, unless it is cancelled", () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const work = vi.fn();
  systemTimer.after(1_000, work);
  const cancel = systemTimer.after(1_000, work);

  vi.advanceTimersByTime(999);
  cancel();
  assert.equal(work.mock.calls.length, 0);

  vi.advanceTimersByTime(1);
  assert.equal(work.mock.calls.length, 1);

  cancel();
  vi.advanceTimersByTime(10_000);
  assert.equal(work.mock.calls.length, 1);
});

test("supports delays longer than the maximum of setTimeout, 25 days", () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const fired: string[] = [];
  systemTimer.after(25 * DAY_MS, () => fired.push("25"));
  systemTimer.after(90 * DAY_MS, () => fired.push("90"));
  const cancel = systemTimer.after(90 * DAY_MS, () => fired.push("cancelled"));

  // The clock stops at each link of the chain, and then 1 ms before the timer is due.
  vi.advanceTimersByTime(MAX_TIMEOUT_MS);
  vi.advanceTimersByTime(25 * DAY_MS - MAX_TIMEOUT_MS - 1);
  assert.deepEqual(fired, []);
  vi.advanceTimersByTime(1);
  assert.deepEqual(fired, ["25"]);

  cancel();
  vi.advanceTimersByTime(2 * MAX_TIMEOUT_MS - 25 * DAY_MS);
  vi.advanceTimersByTime(MAX_TIMEOUT_MS);
  vi.advanceTimersByTime(90 * DAY_MS - 3 * MAX_TIMEOUT_MS - 1);
  assert.deepEqual(fired, ["25"]);
  vi.advanceTimersByTime(1);
  assert.deepEqual(fired, ["25", "90"]);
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
  // The query makes Node load the module anew, so that it finds a setImmediate that never calls back.
  const { systemScheduler } = await import(
    `${import.meta.resolve("../../src/runtime/system.ts")}?again`
  );
  fake.mockRestore();

  const work = vi.fn();
  systemScheduler.afterTick(work);
  await settled();
  assert.equal(work.mock.calls.length, 1);
});

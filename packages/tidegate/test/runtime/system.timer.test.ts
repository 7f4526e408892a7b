// The platform's timer, on a platform with a manual clock.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemTimer } from "../../src/runtime/system.ts";
import { heapUsed } from "../support/heap-used.ts";
import { settled } from "../support/manual-timer.ts";

const DAY_MS = 86_400_000;

test("runs a callback once after its delay, unless it is cancelled", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let runs = 0;
  const count = () => {
    runs += 1;
  };
  systemTimer.after(1_000, count);
  const cancel = systemTimer.after(1_000, count);
  t.mock.timers.tick(999);
  cancel();
  assert.equal(runs, 0);
  t.mock.timers.tick(1);
  assert.equal(runs, 1);
  cancel();
  t.mock.timers.tick(10_000);
  assert.equal(runs, 1);
});

test("supports delays longer than the maximum of setTimeout, 25 days", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const longestMs = 2 ** 31 - 1;
  const runs: string[] = [];
  systemTimer.after(25 * DAY_MS, () => runs.push("25"));
  systemTimer.after(90 * DAY_MS, () => runs.push("90"));
  const cancel = systemTimer.after(90 * DAY_MS, () => runs.push("cancelled"));
  t.mock.timers.tick(longestMs);
  t.mock.timers.tick(25 * DAY_MS - longestMs - 1);
  assert.deepEqual(runs, []);
  t.mock.timers.tick(1);
  assert.deepEqual(runs, ["25"]);
  cancel();
  t.mock.timers.tick(2 * longestMs - 25 * DAY_MS);
  t.mock.timers.tick(longestMs);
  t.mock.timers.tick(90 * DAY_MS - 3 * longestMs - 1);
  assert.deepEqual(runs, ["25"]);
  t.mock.timers.tick(1);
  assert.deepEqual(runs, ["25", "90"]);
});

test("cancelled timers with long delays leave nothing behind", async () => {
  const before = heapUsed();
  // As for requests that each wait until a deadline of their own.
  for (let index = 0; index < 30_000; index += 1) systemTimer.after(DAY_MS + index, () => {})();
  await settled();
  const bytes = heapUsed() - before;
  assert.ok(bytes < 1_500_000, `${bytes} bytes`);
});

test("ticks still end if the library was loaded under the fake timers of a test", async (t) => {
  const fake = t.mock.method(globalThis, "setImmediate", () => undefined);
  const { systemScheduler } = await import(
    `${import.meta.resolve("../../src/runtime/system.ts")}?again`
  );
  fake.mock.restore();
  const work = t.mock.fn();
  systemScheduler.afterTick(work);
  await settled();
  assert.equal(work.mock.callCount(), 1);
});

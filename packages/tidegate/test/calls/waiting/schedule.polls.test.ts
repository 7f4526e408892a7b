// Nothing wakes a job in schedule() when another process frees units, so waiting jobs poll the store. They must do so
// rarely, and their polls must not show as denials.
//
// Four limiters share a store here. Each stands for a process, and is known by its number from 0 to 3.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { test } from "vitest";
import { ALL_PROCESSES, create, permits, request } from "./waiting-processes.ts";

test("a waiter is not reported as denied, and asks rarely if its own process holds the permits", async () => {
  const { timer, store, processes, scheduleOn } = create([permits(1)], { workMs: 5_000 });

  scheduleOn(0);
  scheduleOn(0);
  await timer.advanceMs(5_000);

  assert.deepEqual(
    processes[0]!.told.map(({ allowed }) => allowed),
    [true, true],
  );
  assert.ok(store.works.length <= 15, `${store.works.length} calls`);
});

test("a job that waits for a unit of a running job polls at most six times a second", async () => {
  const { timer, store, starts, scheduleOn } = create(
    [tokenBucket({ capacity: 1, refill: "1/5s" })],
    { workMs: 4_000 },
  );

  scheduleOn(0);
  await timer.advanceMs(1);
  scheduleOn(1);
  await timer.advanceMs(5_000);

  assert.deepEqual(starts, [0, 1]);
  assert.ok(store.works.length <= 5 * 6, `${store.works.length} calls`);
});

test("a job that gives up is told to retry soon if a running job may give the missing unit back", async () => {
  const { timer, scheduleOn } = create([tokenBucket({ capacity: 1, refill: "1/1h" })], {
    workMs: 4_000,
  });

  scheduleOn(0);
  scheduleOn(0);
  const last = scheduleOn(0, request, { maxWait: "50ms" });
  await timer.advanceMs(100);

  // The refill would take an hour.
  assert.partialDeepStrictEqual(await last, { retryAfterMs: 1_000, onlyHeld: true });
});

test("a waiter that gives up is reported once, and its denial has no internal fields", async () => {
  const { timer, processes, scheduleOn } = create([permits(1)], { workMs: 5_000 });
  scheduleOn(0);
  scheduleOn(1);
  await timer.advanceMs(10);

  const last = scheduleOn(2, [request], { maxWait: "1s" });
  await timer.advanceMs(1_000);

  assert.doesNotMatch(JSON.stringify([await last, processes[2]!.told]), /restMs|isBehind/);
  assert.deepEqual(
    processes[2]!.told.map(({ allowed }) => allowed),
    [false],
  );
});

test("waiters behind an older one add few calls, and still get their turns", async () => {
  const WORK_MS = 8_000;
  /** Gives each of these processes a job, and counts the calls from second 4 to 7, while the first job runs. */
  const countPollsIn3s = async (processes: number[]) => {
    const { timer, store, starts, scheduleOn } = create([permits(1)], { workMs: WORK_MS });
    for (const processId of processes) scheduleOn(processId);
    await timer.advanceMs(4_000);
    const before = store.works.length;
    await timer.advanceMs(3_000);
    const calls = store.works.length - before;

    const lastStartMs = 3 * WORK_MS + 500;
    await timer.advanceMs(lastStartMs - 7_000);
    assert.equal(starts.length, processes.length, "every job has started");
    return calls;
  };

  const withThreeWaiters = await countPollsIn3s(ALL_PROCESSES);
  const withOneWaiter = await countPollsIn3s([0, 1]);

  assert.ok(withThreeWaiters < 1.25 * withOneWaiter, `${withThreeWaiters} and ${withOneWaiter}`);
});

// A busy process must not starve the jobs of another in schedule() (trap 48 of test/README.md). Waiting jobs poll the
// store, which records the oldest waiter of a key, and briefly denies younger ones.
//
// Four limiters share a store here. Each stands for a process, and is known by its number from 0 to 3. `starts` has the
// process of each job that has begun, in order.

import assert from "node:assert/strict";
import { leakyBucket, tokenBucket } from "tidegate";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { ALL_PROCESSES, BUCKET, create, permits, request } from "./waiting-processes.ts";

// Fairness and throughput

const WORKERS = 10;

// Process 0 has these workers, and process 1 a single job. At most `maxAhead` jobs may start before that one: about one
// for each worker, and a few more until the store gives the waiter priority.
const BUSY_CASES = [
  {
    name: "a queue with permits",
    limits: [leakyBucket({ rate: "10/s", queue: 100 }), permits(5)],
    workMs: 1_000,
    cost: 1,
    maxAhead: WORKERS - 2,
  },
  { name: "one permit", limits: [permits(1)], workMs: 100, cost: 1, maxAhead: WORKERS + 2 },
  { name: "a rate", limits: [BUCKET], workMs: 1, cost: 1, maxAhead: WORKERS + 4 },
  { name: "a rate, with a cost of 5", limits: [BUCKET], workMs: 1, cost: 5, maxAhead: WORKERS + 4 },
  {
    name: "permits, with a cost of 5",
    limits: [permits(5)],
    workMs: 500,
    cost: 5,
    maxAhead: WORKERS,
  },
] as const;

for (const { name, limits, workMs, cost, maxAhead } of BUSY_CASES) {
  test(`trap 48: a single job waits only for the older jobs of a busy process, under ${name}`, async () => {
    const { timer, starts, scheduleOn, keepBusy } = create([...limits], { workMs });
    keepBusy(0, { workers: WORKERS });
    const betweenTwoStartsMs = 3_033;
    await timer.advanceMs(betweenTwoStartsMs);
    starts.length = 0;

    scheduleOn(1, { ...request, cost });
    await timer.advanceMs(4_000);

    const position = starts.indexOf(1);
    assert.ok(position >= 0 && position <= maxAhead, starts.join(""));
  });
}

for (const { limit, workMs } of [
  { limit: 1, workMs: 10 },
  { limit: 1, workMs: 300 },
  { limit: 5, workMs: 100 },
]) {
  test(`four busy processes share ${limit} permits for jobs of ${workMs} ms, and use them`, async () => {
    const { timer, starts, keepBusy } = create([permits(limit)], { workMs });
    for (const processId of ALL_PROCESSES) keepBusy(processId, { workers: 2 * limit });

    const forMs = sized(10_000, 3_000);
    await timer.advanceMs(forMs);

    const possibleJobs = (limit * forMs) / workMs;
    assert.ok(starts.length >= 0.9 * possibleJobs, `${starts.length} jobs`);
    for (const processId of ALL_PROCESSES) {
      const fairShare = starts.length / ALL_PROCESSES.length;
      const jobs = starts.filter((started) => started === processId).length;
      assert.ok(jobs >= fairShare / 3, starts.join(""));
    }
  });
}

for (const workMs of [10, 11]) {
  test(`a permit for jobs of ${workMs} ms is idle only briefly when it goes to another process`, async () => {
    const { timer, starts, keepBusy } = create([permits(1)], { workMs });

    const staggerMs = 7;
    for (const processId of ALL_PROCESSES) {
      keepBusy(processId, { workers: 1 });
      await timer.advanceMs(staggerMs);
    }
    await timer.advanceMs(5_000);

    const elapsedMs = ALL_PROCESSES.length * staggerMs + 5_000;
    assert.ok(starts.length >= (0.98 * elapsedMs) / workMs, `${starts.length} jobs`);
  });
}

test("the next job asks right behind a settlement, without waiting for its answer", async () => {
  const { timer, store, starts, scheduleOn } = create([permits(1)], { workMs: 10 });

  // The store runs each settlement, but never answers it.
  const send = store.run;
  store.run = (command) => {
    const outcome = send(command);
    return command.kind === "settle" ? new Promise(() => {}) : outcome;
  };

  scheduleOn(0);
  scheduleOn(0);
  await timer.advanceMs(10);

  assert.deepEqual(starts, [0, 0]);
});

test("a waiter goes before a large burst that another process gets just after it", async () => {
  const { timer, starts, scheduleOn } = create([permits(1)], { workMs: 100 });
  scheduleOn(0);
  scheduleOn(1);
  await timer.advanceMs(10);

  for (let count = 0; count < 50; count += 1) scheduleOn(0);
  await timer.advanceMs(1_000);

  // Strict turns would leave the permit idle, so the waiter has priority only after 250 ms: three jobs of 100 ms.
  assert.deepEqual(starts.slice(0, 4), [0, 0, 0, 1]);
});

// Lists

for (const hasSlots of [false, true]) {
  for (const [name, limit] of [
    ["permits", permits(1)],
    ["units", tokenBucket({ capacity: 1, refill: "1/s" })],
  ] as const) {
    const where = hasSlots ? "two slots" : "one slot";
    test(`a list gets its turn although other processes use all ${name} of both its keys, in ${where}`, async () => {
      const { timer, starts, scheduleOn, keepBusy } = create([limit], { workMs: 1_000, hasSlots });
      const other = { ...request, key: "other" };
      keepBusy(0, { workers: 2 });
      await timer.advanceMs(500);

      keepBusy(1, { workers: 2, requests: other });
      scheduleOn(2, [request, other]);
      await timer.advanceMs(8_000);

      assert.ok(starts.includes(2), starts.join(""));
    });
  }
}

test("a list that waits for an exhausted key holds up no other process at its other key", async () => {
  const { timer, processes, starts, scheduleOn } = create([BUCKET], { workMs: 1 });
  const user = { ...request, key: "user" };
  await processes[0]!.limiter.block(user, "1h");
  scheduleOn(0, [request, user]);

  for (let count = 0; count < 20; count += 1) {
    await timer.advanceMs(130);
    scheduleOn(1, request, { maxWait: 0 });
  }
  await timer.advanceMs(0);

  assert.equal(starts.length, 20);
});

// Whom a waiter holds up

/** Empties a bucket, and later lets a large job of process 0 wait and abort. Over 5 units have returned by then. */
async function createWithAbortedWaiter({ fromMs, untilMs }: { fromMs: number; untilMs: number }) {
  const fixture = create([tokenBucket({ capacity: 50, refill: "1/s" })], { workMs: 1 });
  const wholeBucket = { ...request, cost: 50 };
  await fixture.processes[0]!.limiter.check(wholeBucket);
  await fixture.timer.advanceMs(fromMs);

  const waiter = new AbortController();
  fixture.scheduleOn(0, wholeBucket, { signal: waiter.signal }).catch(() => undefined);
  await fixture.timer.advanceMs(untilMs - fromMs);
  waiter.abort();
  return fixture;
}

test("an aborted waiter holds up another process for little more than a second", async () => {
  const { timer, starts, scheduleOn } = await createWithAbortedWaiter({
    fromMs: 0,
    untilMs: 5_300,
  });

  scheduleOn(1);
  await timer.advanceMs(1_250);

  assert.deepEqual(starts, [1]);
});

test("an aborted waiter does not hold up its own process", async () => {
  const { timer, starts, scheduleOn } = await createWithAbortedWaiter({
    fromMs: 6_550,
    untilMs: 7_050,
  });

  scheduleOn(0);
  await timer.advanceMs(0);

  assert.deepEqual(starts, [0]);
});

test("a younger job must yield to the oldest waiter, but a check of the same process need not", async () => {
  const { timer, processes, starts, scheduleOn } = create(
    [tokenBucket({ capacity: 5, refill: "1/s" })],
    { workMs: 1 },
  );
  await processes[0]!.limiter.check({ ...request, cost: 5 });
  scheduleOn(0, { ...request, cost: 5 });
  await timer.advanceMs(2_000);

  scheduleOn(1);
  await timer.advanceMs(1);

  assert.deepEqual(starts, []);
  assert.equal((await processes[1]!.limiter.check(request)).allowed, true);
});

// Trap 48: a busy process must not starve the jobs of another in schedule(). Nothing wakes a job when another process
// frees units, so waiters poll the store. It records the oldest waiter of a key, and briefly denies younger ones.
//
// Four limiters share a store here. Each stands for a process, and is known by its number from 0 to 3.

import assert from "node:assert/strict";
import {
  concurrency,
  type Limit,
  leakyBucket,
  type Requests,
  type ScheduleOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const ALL_PROCESSES = [0, 1, 2, 3];
const request = { policy: "api", key: "k" };
const permits = (limit: number) => concurrency({ limit, ttl: "30s" });
const BUCKET = tokenBucket({ capacity: 5, refill: "10/s" });

/** Creates the processes. `starts` has the process of each job that has begun, in order. */
function create(
  limits: Limit[],
  { workMs, hasSlots = false }: { workMs: number; hasSlots?: boolean },
) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createSharedStore(clock, { slots: hasSlots });
  const processes = ALL_PROCESSES.map(() =>
    createTestLimiter({ api: { limits } }, { clock, store: wrapStore(store), internal: { timer } }),
  );
  const starts: number[] = [];
  const scheduleOn = (
    processId: number,
    requests: Requests = request,
    options?: ScheduleOptions,
  ) => {
    const work = () => {
      starts.push(processId);
      return new Promise<void>((resolve) => timer.after(workMs, resolve));
    };
    return processes[processId]!.limiter.schedule(requests, work, options);
  };
  /** Starts workers that schedule their next job as soon as the last one has ended. */
  const keepBusy = (
    processId: number,
    { workers, requests = request }: { workers: number; requests?: Requests },
  ) => {
    const loop = (): unknown => scheduleOn(processId, requests).then(loop);
    for (let count = 0; count < workers; count += 1) loop();
  };
  return { timer, store, processes, starts, scheduleOn, keepBusy };
}

// Fairness and throughput

// Process 0 has ten workers, and process 1 a single job. At most `maxAhead` jobs may start before that one.
const BUSY_CASES = [
  {
    name: "a queue with permits",
    limits: [leakyBucket({ rate: "10/s", queue: 100 }), permits(5)],
    workMs: 1_000,
    cost: 1,
    maxAhead: 8,
  },
  { name: "one permit", limits: [permits(1)], workMs: 100, cost: 1, maxAhead: 12 },
  { name: "a rate", limits: [BUCKET], workMs: 1, cost: 1, maxAhead: 14 },
  { name: "a rate, with a cost of 5", limits: [BUCKET], workMs: 1, cost: 5, maxAhead: 14 },
  { name: "permits, with a cost of 5", limits: [permits(5)], workMs: 500, cost: 5, maxAhead: 10 },
] as const;

for (const { name, limits, workMs, cost, maxAhead } of BUSY_CASES) {
  test(`trap 48: a single job waits only for the older jobs of a busy process, under ${name}`, async () => {
    const { timer, starts, scheduleOn, keepBusy } = create([...limits], { workMs });
    keepBusy(0, { workers: 10 });
    await timer.advanceMs(3_033);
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
      // A fair share would be a quarter. Each gets at least a third of that.
      const jobs = starts.filter((started) => started === processId).length;
      assert.ok(jobs >= starts.length / 12, starts.join(""));
    }
  });
}

for (const workMs of [10, 11]) {
  test(`a permit for jobs of ${workMs} ms is idle only briefly when it goes to another process`, async () => {
    const { timer, starts, keepBusy } = create([permits(1)], { workMs });

    for (const processId of ALL_PROCESSES) {
      keepBusy(processId, { workers: 1 });
      await timer.advanceMs(7);
    }
    await timer.advanceMs(5_000);

    const elapsedMs = 4 * 7 + 5_000;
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

test("a waiter that is gone holds up other processes briefly, and its own not at all", async () => {
  const { timer, processes, starts, scheduleOn } = create(
    [tokenBucket({ capacity: 50, refill: "1/s" })],
    { workMs: 1 },
  );
  await processes[0]!.limiter.check({ ...request, cost: 50 });
  const firstWaiter = new AbortController();

  // This job is the oldest waiter while 5 units return, which would do for a small job.
  scheduleOn(0, { ...request, cost: 50 }, { signal: firstWaiter.signal }).catch(() => undefined);
  await timer.advanceMs(5_300);

  firstWaiter.abort();
  scheduleOn(1);
  await timer.advanceMs(1_250);
  assert.deepEqual(starts, [1]);

  const secondWaiter = new AbortController();
  scheduleOn(0, { ...request, cost: 50 }, { signal: secondWaiter.signal }).catch(() => undefined);
  await timer.advanceMs(500);
  secondWaiter.abort();
  scheduleOn(0);
  await timer.advanceMs(0);
  assert.deepEqual(starts, [1, 0]);
});

test("a check does not yield to a waiter, also after a younger waiter has", async () => {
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

// Calls to the store, and what the caller sees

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

test("a job that lacks the units of a running one asks the store seldom", async () => {
  const { timer, store, starts, scheduleOn } = create(
    [tokenBucket({ capacity: 1, refill: "1/5s" })],
    { workMs: 4_000 },
  );

  scheduleOn(0);
  await timer.advanceMs(1);
  scheduleOn(1);
  await timer.advanceMs(5_000);

  assert.deepEqual(starts, [0, 1]);
  assert.ok(store.works.length <= 30, `${store.works.length} calls`);
});

test("a job behind one that lacks held units learns that its wait is a hint", async () => {
  const { timer, scheduleOn } = create([tokenBucket({ capacity: 1, refill: "1/1h" })], {
    workMs: 4_000,
  });

  scheduleOn(0);
  scheduleOn(0);
  const last = scheduleOn(0, request, { maxWait: "50ms" });
  await timer.advanceMs(100);

  // The running job may give its unit back, so the wait is a second and not an hour.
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
  /** Gives each of these processes a job of 8 s, and counts the calls from second 4 to 7, while the first runs. */
  const countPollsIn3s = async (processes: number[]) => {
    const { timer, store, starts, scheduleOn } = create([permits(1)], { workMs: 8_000 });
    for (const processId of processes) scheduleOn(processId);
    await timer.advanceMs(4_000);
    const before = store.works.length;
    await timer.advanceMs(3_000);
    const calls = store.works.length - before;
    await timer.advanceMs(17_500);
    assert.equal(starts.length, processes.length);
    return calls;
  };

  const withThreeWaiters = await countPollsIn3s(ALL_PROCESSES);
  const withOneWaiter = await countPollsIn3s([0, 1]);

  assert.ok(withThreeWaiters < 1.25 * withOneWaiter, `${withThreeWaiters} and ${withOneWaiter}`);
});

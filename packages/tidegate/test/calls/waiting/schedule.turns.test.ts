// Trap 48: limiters that share a store take turns in schedule. Each stands for a process.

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

const request = { policy: "api", key: "k" };
const slots = (limit: number) => concurrency({ limit, ttl: "30s" });
const BUCKET = tokenBucket({ capacity: 5, refill: "10/s" });

/** Creates four limiters. `starts` has the limiter of each job that has begun. */
function create(limits: Limit[], workMs: number, hasSlots = false) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createSharedStore(clock, { slots: hasSlots });
  const nodes = [0, 1, 2, 3].map(() =>
    createTestLimiter({ api: { limits } }, { clock, store: wrapStore(store), internal: { timer } }),
  );
  const starts: number[] = [];
  const run = (node: number, requests: Requests = request, options?: ScheduleOptions) => {
    const work = () => {
      starts.push(node);
      return new Promise<void>((resolve) => timer.after(workMs, resolve));
    };
    return nodes[node]!.limiter.schedule(requests, work, options);
  };
  /** Starts workers that schedule their next job as soon as the last one has ended. */
  const keepBusy = (node: number, workers: number, requests: Requests = request) => {
    const loop = (): unknown => run(node, requests).then(loop);
    for (let count = 0; count < workers; count += 1) loop();
  };
  return { timer, store, nodes, starts, run, keepBusy };
}

// The busy process has ten workers. `maxAhead` is the most jobs that may start before the single one.
const BUSY_CASES = [
  {
    name: "a queue with permits",
    limits: [leakyBucket({ rate: "10/s", queue: 100 }), slots(5)],
    workMs: 1_000,
    cost: 1,
    maxAhead: 8,
  },
  { name: "one permit", limits: [slots(1)], workMs: 100, cost: 1, maxAhead: 12 },
  { name: "a rate", limits: [BUCKET], workMs: 1, cost: 1, maxAhead: 14 },
  { name: "a rate, with a cost of 5", limits: [BUCKET], workMs: 1, cost: 5, maxAhead: 14 },
  { name: "permits, with a cost of 5", limits: [slots(5)], workMs: 500, cost: 5, maxAhead: 10 },
] as const;

for (const { name, limits, workMs, cost, maxAhead } of BUSY_CASES) {
  test(`trap 48: a single job waits only for the older jobs of a busy process, under ${name}`, async () => {
    const { timer, starts, run, keepBusy } = create([...limits], workMs);
    keepBusy(0, 10);
    await timer.advanceMs(3_033);
    starts.length = 0;

    run(1, { ...request, cost });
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
    const { timer, starts, keepBusy } = create([slots(limit)], workMs);
    for (const node of [0, 1, 2, 3]) keepBusy(node, 2 * limit);

    const forMs = sized(10_000, 3_000);
    await timer.advanceMs(forMs);

    const possibleJobs = (limit * forMs) / workMs;
    assert.ok(starts.length >= 0.9 * possibleJobs, `${starts.length} jobs`);
    for (const node of [0, 1, 2, 3]) {
      // A fair share would be a quarter. Each gets at least a third of that.
      const jobs = starts.filter((started) => started === node).length;
      assert.ok(jobs >= starts.length / 12, starts.join(""));
    }
  });
}

for (const workMs of [10, 11]) {
  test(`a permit for jobs of ${workMs} ms is idle only briefly when it goes to another process`, async () => {
    const { timer, starts, keepBusy } = create([slots(1)], workMs);

    for (const node of [0, 1, 2, 3]) {
      keepBusy(node, 1);
      await timer.advanceMs(7);
    }
    await timer.advanceMs(5_000);

    const elapsedMs = 4 * 7 + 5_000;
    assert.ok(starts.length >= (0.98 * elapsedMs) / workMs, `${starts.length} jobs`);
  });
}

test("the next job asks right behind a settlement, without waiting for its answer", async () => {
  const { timer, store, starts, run } = create([slots(1)], 10);
  const send = store.run;
  store.run = (command) => {
    const outcome = send(command);
    return command.kind === "settle" ? new Promise(() => {}) : outcome;
  };

  run(0);
  run(0);
  await timer.advanceMs(10);

  assert.deepEqual(starts, [0, 0]);
});

test("a waiter goes before a large burst that another process gets just after it", async () => {
  const { timer, starts, run } = create([slots(1)], 100);
  run(0);
  run(1);
  await timer.advanceMs(10);

  for (let count = 0; count < 50; count += 1) run(0);
  await timer.advanceMs(1_000);

  assert.deepEqual(starts.slice(0, 4), [0, 0, 0, 1]);
});

for (const hasSlots of [false, true]) {
  for (const [name, limit] of [
    ["permits", slots(1)],
    ["units", tokenBucket({ capacity: 1, refill: "1/s" })],
  ] as const) {
    const where = hasSlots ? "two slots" : "one slot";
    test(`a list gets its turn although other processes use all ${name} of both its keys, in ${where}`, async () => {
      const { timer, starts, run, keepBusy } = create([limit], 1_000, hasSlots);
      const other = { ...request, key: "other" };
      keepBusy(0, 2);
      await timer.advanceMs(500);

      keepBusy(1, 2, other);
      run(2, [request, other]);
      await timer.advanceMs(8_000);

      assert.ok(starts.includes(2), starts.join(""));
    });
  }
}

test("a list that waits for an exhausted key holds up no other process at its other key", async () => {
  const { timer, nodes, starts, run } = create([BUCKET], 1);
  const user = { ...request, key: "user" };
  await nodes[0]!.limiter.block(user, "1h");
  run(0, [request, user]);

  for (let count = 0; count < 20; count += 1) {
    await timer.advanceMs(130);
    run(1, request, { maxWait: 0 });
  }
  await timer.advanceMs(0);

  assert.equal(starts.length, 20);
});

test("a waiter that is gone holds up other processes briefly, and its own not at all", async () => {
  const { timer, nodes, starts, run } = create([tokenBucket({ capacity: 50, refill: "1/s" })], 1);
  await nodes[0]!.limiter.check({ ...request, cost: 50 });
  const gone = new AbortController();
  run(0, { ...request, cost: 50 }, { signal: gone.signal }).catch(() => undefined);
  await timer.advanceMs(5_300);

  gone.abort();
  run(1);
  await timer.advanceMs(1_250);
  assert.deepEqual(starts, [1]);

  const late = new AbortController();
  run(0, { ...request, cost: 50 }, { signal: late.signal }).catch(() => undefined);
  await timer.advanceMs(500);
  late.abort();
  run(0);
  await timer.advanceMs(0);
  assert.deepEqual(starts, [1, 0]);
});

test("a check does not yield to a waiter, also after a younger waiter has", async () => {
  const { timer, nodes, starts, run } = create([tokenBucket({ capacity: 5, refill: "1/s" })], 1);
  await nodes[0]!.limiter.check({ ...request, cost: 5 });
  run(0, { ...request, cost: 5 });
  await timer.advanceMs(2_000);

  run(1);
  await timer.advanceMs(1);

  assert.deepEqual(starts, []);
  assert.equal((await nodes[1]!.limiter.check(request)).allowed, true);
});

test("a waiter is not reported as denied, and asks rarely if its own process holds the permits", async () => {
  const { timer, store, nodes, run } = create([slots(1)], 5_000);

  run(0);
  run(0);
  await timer.advanceMs(5_000);

  assert.deepEqual(
    nodes[0]!.told.map(({ allowed }) => allowed),
    [true, true],
  );
  assert.ok(store.works.length <= 15, `${store.works.length} calls`);
});

test("a job that lacks the units of a running one asks the store seldom", async () => {
  const { timer, store, starts, run } = create(
    [tokenBucket({ capacity: 1, refill: "1/5s" })],
    4_000,
  );

  run(0);
  await timer.advanceMs(1);
  run(1);
  await timer.advanceMs(5_000);

  assert.deepEqual(starts, [0, 1]);
  assert.ok(store.works.length <= 30, `${store.works.length} calls`);
});

test("a job behind one that lacks held units learns that its wait is a hint", async () => {
  const { timer, run } = create([tokenBucket({ capacity: 1, refill: "1/1h" })], 4_000);

  run(0);
  run(0);
  const last = run(0, request, { maxWait: "50ms" });
  await timer.advanceMs(100);

  assert.partialDeepStrictEqual(await last, { retryAfterMs: 1_000, onlyHeld: true });
});

test("a waiter that gives up is reported once, and its denial has no internal fields", async () => {
  const { timer, nodes, run } = create([slots(1)], 5_000);
  run(0);
  run(1);
  await timer.advanceMs(10);

  const last = run(2, [request], { maxWait: "1s" });
  await timer.advanceMs(1_000);

  assert.doesNotMatch(JSON.stringify([await last, nodes[2]!.told]), /restMs|isBehind/);
  assert.deepEqual(
    nodes[2]!.told.map(({ allowed }) => allowed),
    [false],
  );
});

test("waiters behind an older one add few calls, and still get their turns", async () => {
  const callsOf = async (nodes: number[]) => {
    const { timer, store, starts, run } = create([slots(1)], 8_000);
    for (const node of nodes) run(node);
    await timer.advanceMs(4_000);
    const before = store.works.length;
    await timer.advanceMs(3_000);
    const calls = store.works.length - before;
    await timer.advanceMs(17_500);
    assert.equal(starts.length, nodes.length);
    return calls;
  };

  const withThreeWaiters = await callsOf([0, 1, 2, 3]);
  const withOneWaiter = await callsOf([0, 1]);

  assert.ok(withThreeWaiters < 1.25 * withOneWaiter, `${withThreeWaiters} and ${withOneWaiter}`);
});

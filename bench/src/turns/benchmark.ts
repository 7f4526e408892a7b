// Four processes run jobs through schedule() on one Redis. Measures how much of the time the permits are in use, and
// the longest wait for a turn.

import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { type Contender, startContender } from "../process/contender.ts";
import type { JobOrders } from "./worker.ts";

type Workload = Omit<JobOrders, "fromMs" | "untilMs">;

const PROCESSES = 4;
const WAIT = "longest wait";
const CONTROL = "control: a PING, then 10 ms";
const WORKLOADS: Readonly<Record<string, Workload>> = {
  [CONTROL]: { permits: 0, jobMs: 10, callers: 1 },
  "1 permit, 10 ms, 2 callers": { permits: 1, jobMs: 10, callers: 2 },
  "1 permit, 10 ms, 1 caller": { permits: 1, jobMs: 10, callers: 1 },
  "1 permit, 20 ms, 2 callers": { permits: 1, jobMs: 20, callers: 2 },
  "1 permit, 100 ms, 2 callers": { permits: 1, jobMs: 100, callers: 2 },
  "5 permits and 10 a second, 100 ms, 2 callers": {
    permits: 5,
    perSecond: 10,
    jobMs: 100,
    callers: 2,
  },
  "5 permits, 100 ms, 5 callers": { permits: 5, jobMs: 100, callers: 5 },
  "the same, but one process has a single caller with a cost of 5": {
    permits: 5,
    jobMs: 100,
    callers: 5,
    cost: 5,
  },
  "5 permits, 10 ms, 10 callers": { permits: 5, jobMs: 10, callers: 10 },
};

export const turnsBenchmark: Benchmark = {
  name: "turns",
  page: "turns.md",
  async *run({ rounds, sliceMs }) {
    const redis = await startRedis();
    const workers: Contender[] = [];
    const rows = Object.entries(WORKLOADS).map(([contender, workload]) => {
      return { contender, workload, values: [] as number[], waitsMs: [] as number[] };
    });
    try {
      for (let count = 0; count < PROCESSES; count += 1)
        workers.push(
          await startContender("worker", new URL("./worker.ts", import.meta.url), [redis.url]),
        );
      // Lets V8 compile the code.
      await measure(workers, { permits: 5, jobMs: 0, callers: 10 }, 15 * sliceMs);
      for (let round = 0; round < rounds; round += 1) {
        for (const { workload, values, waitsMs } of rows) {
          const { used, waitMs } = await measure(workers, workload, 5 * sliceMs);
          values.push(used);
          waitsMs.push(waitMs);
        }
      }
    } finally {
      await Promise.all(workers.map((worker) => worker.stop()));
      await redis.stop();
    }
    yield {
      title: "Four busy processes",
      how:
        "A row names the permits, the length of a job, and the callers in each process. With a rate, only the " +
        "permits count that it lets the jobs use.",
      valuesTitle: "permits in use",
      measurements: rows.map(({ contender, values, waitsMs }) => ({
        contender,
        unit: "of ideal",
        values,
        columns: [{ title: WAIT, unit: "ms", value: Math.max(...waitsMs) }],
      })),
    };
  },
};

async function measure(workers: readonly Contender[], workload: Workload, forMs: number) {
  const fromMs = Date.now() + 300;
  const orders = { ...workload, fromMs, untilMs: fromMs + forMs };
  const chosen = workload.permits === 0 ? workers.slice(0, 1) : workers;
  const results = await Promise.all(
    chosen.map((worker, index) => {
      if (workload.cost === undefined) return worker.measure(orders);
      return worker.measure({ ...orders, ...(index === 0 ? { callers: 1 } : { cost: 1 }) });
    }),
  );
  const busyMs = results.reduce((sum, one) => sum + one.busyMs!, 0);
  return {
    used: busyMs / forMs / usableOf(workload),
    waitMs: Math.max(...results.map((one) => one.longestWaitMs!)),
  };
}

/** Returns the number of permits that the limits let the jobs use. */
function usableOf({ permits, perSecond = Number.POSITIVE_INFINITY, jobMs }: Workload): number {
  return Math.max(Math.min(permits, (perSecond * jobMs) / 1_000) || 0, 1);
}

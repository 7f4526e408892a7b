// Measures schedulers in turn, on one Redis behind a delaying proxy.

import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis } from "tidegate-test-support/redis-server";
import { startContender, verifyContender } from "../process/contender.ts";
import { count } from "../report/figures.ts";
import type { Measurement } from "../report/section.ts";
import { BURST, CAPACITY, type Order, ROUND_TRIP_MS, STEADY, type Subject } from "./workloads.ts";

const FILE = new URL("./contender.ts", import.meta.url);
/** The round trips decide these figures more than the processor does, so few rounds are enough. */
const BURST_ROUNDS = 3;

const STARTED = `started within ${STEADY.timeoutMs / 1_000} s`;

const SETUP = `All jobs come from one process and share their keys. A round trip to Redis takes ${ROUND_TRIP_MS} ms.`;

export const STEADY_METHOD =
  `${count(STEADY.jobs)} jobs, ${STEADY.perSecond} a second, under a limit of ${STEADY.limitPerSecond} a second. ` +
  `${SETUP} The median wait is that of the jobs that have started.`;

export const BURST_METHOD =
  `${count(BURST.jobs)} empty jobs at once, under a limit of ${count(CAPACITY)}. ${SETUP} The figures are jobs a ` +
  `second. A round ends when all jobs have ended, or after ${BURST.timeoutMs / 1_000} s. The leaky bucket spaces its ` +
  `jobs at ${count(CAPACITY)} a second.`;

/** Subjects by their names in the table. */
type Subjects = Readonly<Record<string, Subject>>;

export async function measureSteady(subjects: Subjects): Promise<Measurement[]> {
  const results = await measureRounds("steady", subjects, 1);
  return Array.from(results, ([contender, [result]]) => ({
    contender,
    unit: "units",
    values: [],
    columns: [
      { title: STARTED, unit: "units", value: result!.started! },
      { title: "median wait", unit: "ms", value: result!.waitMs! },
    ],
  }));
}

export async function measureBurst(subjects: Subjects): Promise<Measurement[]> {
  const results = await measureRounds("burst", subjects, BURST_ROUNDS);
  return Array.from(results, ([contender, rounds]) => ({
    contender,
    unit: "per second",
    values: rounds.map(({ perSecond }) => perSecond!),
  }));
}

async function measureRounds(workload: Order["workload"], subjects: Subjects, rounds: number) {
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  await proxy.turn({ kind: "delay", ms: ROUND_TRIP_MS / 2 });

  const results = new Map(
    Object.keys(subjects).map((name) => [name, [] as Record<string, number>[]]),
  );
  try {
    for (const [name, subject] of Object.entries(subjects)) {
      await verifyContender(name, FILE, [], { workload, subject, port: proxy.port });
    }
    for (let round = 0; round < rounds; round += 1) {
      for (const [name, subject] of Object.entries(subjects)) {
        results.get(name)!.push(await measureOnce(name, { workload, subject, port: proxy.port }));
      }
    }
  } finally {
    await proxy.stop();
    await redis.stop();
  }
  return results;
}

/** Uses a new process, and kills it afterwards, so that the jobs that are left cannot disturb the next measurement. */
async function measureOnce(name: string, order: Order): Promise<Record<string, number>> {
  const contender = await startContender(name, FILE, []);
  return contender.measure(order).finally(() => contender.stop());
}

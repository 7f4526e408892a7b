// One process whose callers each schedule their next job as soon as the last one has ended. Argument: Redis' URL.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { concurrency, createLimiter, type Limit, leakyBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient";
import { answerMeasurements } from "../process/answer.ts";

/** All processes measure between the same two instants. With 0 permits, a job waits only for the answer to a PING. */
export type JobOrders = Readonly<
  Record<"permits" | "jobMs" | "callers" | "fromMs" | "untilMs", number> &
    Partial<Record<"cost" | "perSecond", number>>
>;

const client = new Redis(process.argv[2]!);
const store = redisStore({ url: process.argv[2]! });
const limiter = createLimiter({ store, policies: patient({ jobs: { limits: limitsOf(1) } }) });
const nowMs = () => performance.timeOrigin + performance.now();

function limitsOf(permits: number, perSecond?: number): Limit[] {
  const rate = perSecond ? [leakyBucket({ rate: `${perSecond}/s`, queue: 100 })] : [];
  return [...rate, concurrency({ limit: permits, ttl: "30s" })];
}

answerMeasurements(async (orders) => {
  const { permits, perSecond, cost = 1, jobMs, callers, fromMs, untilMs } = orders as JobOrders;
  if (permits > 0)
    limiter.setPolicy("jobs", patient({ jobs: { limits: limitsOf(permits, perSecond) } }).jobs);
  const request = { policy: "jobs", key: String(fromMs), cost } as const;
  const result = { busyMs: 0, longestWaitMs: 0 };
  const runJob = async (calledMs: number) => {
    const startMs = nowMs();
    await sleep(jobMs);
    result.busyMs += cost * Math.max(Math.min(nowMs(), untilMs) - Math.max(startMs, fromMs), 0);
    result.longestWaitMs = Math.max(result.longestWaitMs, startMs - calledMs);
  };
  const call = async () => {
    while (nowMs() < untilMs) {
      const job = runJob.bind(undefined, nowMs());
      await (permits === 0 ? client.ping().then(job) : limiter.schedule(request, job));
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  return result;
});

// One process whose callers each schedule their next job as soon as the last one has ended. Argument: Redis' URL.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { concurrency, createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "../../../test/support/patient.ts";
import { answerMeasurements } from "../process/answer.ts";

/** All processes measure between the same two dates. With 0 permits, a job waits only for the answer to a PING. */
export type JobOrders = Readonly<
  Record<"permits" | "jobMs" | "callers" | "fromMs" | "untilMs", number>
>;

const client = new Redis(process.argv[2]!);
const limitsOf = (limit: number) => ({ limits: [concurrency({ limit, ttl: "30s" })] });
const limiter = createLimiter({
  store: redisStore({ url: process.argv[2]! }),
  policies: patient({ "permits-1": limitsOf(1), "permits-5": limitsOf(5) }),
});
const nowMs = () => performance.timeOrigin + performance.now();

answerMeasurements(async (orders) => {
  const { permits, jobMs, callers, fromMs, untilMs } = orders as JobOrders;
  const request = { policy: `permits-${permits as 1 | 5}`, key: String(fromMs) } as const;
  const result = { busyMs: 0, longestWaitMs: 0 };
  const runJob = async (calledMs: number) => {
    const startMs = nowMs();
    await sleep(jobMs);
    result.busyMs += Math.max(Math.min(nowMs(), untilMs) - Math.max(startMs, fromMs), 0);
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

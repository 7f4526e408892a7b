// Uses the parts of the library that depend on the runtime. The result must be the same in each.

import { calendarWindow, concurrency, createLimiter, leakyBucket, manualClock } from "tidegate";

// Outside the function: workerd forbids timers and secure random numbers here.
const limiter = createLimiter({
  clock: manualClock(),
  policies: {
    month: { limits: [calendarWindow({ limit: 5, per: "month", timeZone: "Asia/Kolkata" })] },
    mail: { limits: [leakyBucket({ rate: "100/s", queue: 1 })] },
    jobs: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
  },
});
const onRealTime = createLimiter({
  policies: { year: { limits: [calendarWindow({ limit: 1, per: "year" })] } },
});

export async function useLibrary() {
  const key = "a long key, counted by its hash: €".repeat(10);
  const job = { policy: "jobs", key };
  const queue = async () => {
    // The id is random.
    const { id, ...decision } = await limiter.schedule({ policy: "mail", key }, () => 1, {
      retry: false,
    });
    return decision;
  };
  const { resetAfterMs } = await onRealTime.check({ policy: "year", key });
  return {
    settled: await limiter.settle(await limiter.reserve({ policy: "month", key, cost: 4 }), 2),
    queued: await Promise.all([1, 2, 3].map(queue)),
    secondPermit: (await limiter.schedule(job, () => limiter.reserve(job))).value.allowed,
    newYearsDay: Math.round((Date.now() + resetAfterMs) / 86_400_000),
  };
}

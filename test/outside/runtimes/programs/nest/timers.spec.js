// For Jest and for Vitest. The library is loaded, and its limiter created, under fake timers.

const runner = globalThis.vi ?? jest;
runner.useFakeTimers();
const { calendarWindow, createLimiter, tokenBucket } = require("tidegate");

const policies = {
  slow: { limits: [tokenBucket({ capacity: 1, refill: "1/m" })] },
  fast: { limits: [tokenBucket({ capacity: 1, refill: "20/s" })] },
  month: { limits: [calendarWindow({ limit: 1, per: "month" })] },
};
const limiter = createLimiter({ policies });
const allows = async (policy) => (await limiter.check({ policy, key: "ada" })).allowed;

it("refills a bucket, and begins a month", async () => {
  expect([await allows("month"), await allows("month")]).toEqual([true, false]);

  runner.setSystemTime(Date.now() + 31 * 86_400_000);
  expect(await allows("month")).toBe(true);
  expect(await allows("slow")).toBe(true);

  runner.advanceTimersByTime(59_999);
  expect(await allows("slow")).toBe(false);
  runner.advanceTimersByTime(1);
  expect(await allows("slow")).toBe(true);
  expect(await allows("fast")).toBe(true);
});

it("goes on with its counts under the real timers", async () => {
  runner.useRealTimers();
  expect(await allows("slow")).toBe(false);
  await limiter.schedule({ policy: "fast", key: "ada" });
  // So many reads need several ticks.
  await limiter.usage(
    Array.from({ length: 5_000 }, (_, key) => ({ policy: "slow", key: `${key}` })),
  );
}, 60_000);

it("follows the next fake timers too", async () => {
  runner.useFakeTimers();
  runner.advanceTimersByTime(61_000);
  expect(await allows("slow")).toBe(true);
  runner.useRealTimers();
});

// The longest pause of a process while new keys fill a memory store, and while they replace each other in a full one.

import { createLimiter, manualClock, tokenBucket } from "tidegate";
import type { Benchmark } from "../benchmark.ts";
import { isAllowed, verifyLimiter } from "../verify.ts";

/** V8 copies a Map at 2^20 entries. */
const KEYS = 1_100_000;
/** Room for a little more than those keys. */
const MAX_BYTES = 2 ** 27;
const PLAIN = "a plain Map";

/** Each returns a function that adds the key with a number. A limiter's function returns whether it allowed that. */
const CONTENDERS: Record<string, () => (index: number) => boolean> = {
  [PLAIN]() {
    const map = new Map<string, number>();
    return (index) => map.set(`user:${index}`, index).delete(`user:${index - KEYS}`);
  },
  Tidegate() {
    const policies = { api: { limits: [tokenBucket({ capacity: 100, refill: "100/h" })] } };
    const telemetry = { onWarning() {} };
    const limiter = createLimiter({
      policies,
      clock: manualClock(),
      maxBytes: MAX_BYTES,
      telemetry,
    });
    return (index) => isAllowed(limiter.checkNow({ policy: "api", key: `user:${index}` })!);
  },
};

function longestPauseMs(add: (index: number) => unknown, from: number, to: number): number {
  let longestUs = 0;
  for (let start = from; start < to; start += 100) {
    const before = process.threadCpuUsage();
    for (let index = start; index < start + 100; index += 1) add(index);
    const { user, system } = process.threadCpuUsage(before);
    longestUs = Math.max(longestUs, user + system);
  }
  return longestUs / 1_000;
}

export const manyKeysBenchmark: Benchmark = {
  name: "many-keys",
  page: "many-keys.md",
  async run() {
    const addInTrial = CONTENDERS.Tidegate!();
    await verifyLimiter("Tidegate", () => addInTrial(0));

    const results = Object.entries(CONTENDERS).map(([contender, create]) => {
      const add = create();
      const growth = longestPauseMs(add, 0, KEYS);
      return { contender, growth, churn: longestPauseMs(add, KEYS, 2.5 * KEYS) };
    });
    const titles = {
      growth: "While 1.1 million keys are added",
      churn: "While new keys replace old ones in a full store",
    };
    return (["growth", "churn"] as const).map((phase) => ({
      title: titles[phase],
      how: "",
      valuesTitle: "longest pause",
      measurements: results.map((result) => ({
        contender: result.contender,
        unit: "ms",
        values: [result[phase]],
      })),
      comparator: PLAIN,
    }));
  },
};

// The price that a key without an override pays for the overrides of other keys.

import { createLimiter, type OverrideOptions, tokenBucket } from "tidegate";
import type { Benchmark } from "../benchmark.ts";

const NONE = "no override";
const block = (key: string) => ({ key, blocked: true });
const CASES: Readonly<Record<string, readonly OverrideOptions[]>> = {
  [NONE]: [],
  "one key": [block("vip")],
  "100,000 keys": Array.from({ length: 100_000 }, (_, index) => block(`vip:${index}`)),
  "one pattern": [block("vip-*")],
  "one IP range": [block("10.0.0.0/8")],
};
const KEYS = Array.from({ length: 10_000 }, (_, index) => `user:${index}`);
const CHECKS = 200_000;

export const overridesBenchmark: Benchmark = {
  name: "overrides",
  page: "overrides.md",
  async run(effort) {
    const limits = [tokenBucket({ capacity: 1_000_000, refill: "1000/s" })];
    const cases = Object.entries(CASES).map(([contender, overrides]) => ({
      contender,
      limiter: createLimiter({ policies: { api: { limits, overrides } } }),
      values: [] as number[],
    }));
    // The first two rounds warm up.
    for (let round = -2; round < 3 * effort.rounds; round += 1) {
      for (const { limiter, values } of cases) {
        const before = process.cpuUsage();
        for (let index = 0; index < CHECKS; index += 1)
          await limiter.check({ policy: "api", key: KEYS[index % KEYS.length]! });
        const { user, system } = process.cpuUsage(before);
        if (round >= 0) values.push((user + system) / CHECKS);
      }
    }
    await Promise.all(cases.map(({ limiter }) => limiter.close()));
    return [
      {
        title: "A check in memory beside the overrides of other keys",
        how: "Processor time of a check of a token bucket, for 10,000 keys in turn. No override matches them.",
        measurements: cases.map(({ contender, values }) => ({ contender, unit: "µs", values })),
        comparator: NONE,
      },
    ];
  },
};

// The processor time of Redis for a check of a fair share, beside that for a token bucket.

import { createLimiter, fairShare, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { Effort } from "../benchmark.ts";
import { cpuUsOf } from "../hybrid/redis-use.ts";
import { count } from "../report/figures.ts";
import type { Section } from "../report/section.ts";

/** Nothing is denied, and the bucket is never full. */
const BUCKET = { capacity: 1e9, refill: "1/s" };
const POLICIES = {
  "token bucket": tokenBucket(BUCKET),
  "fair share": fairShare(BUCKET),
};
const FEW = 10;
const MANY = 10_000;

/** Keys, and checks in a call. A call has different keys, so ten keys fill no larger one. */
const SHAPES = [
  [MANY, 1],
  [FEW, FEW],
  [MANY, FEW],
  [MANY, 100],
] as const;

const nameOf = (limit: string, keys: number, batch: number) =>
  `${limit}, ${count(keys)} keys, ${batch} in a call`;

export async function measureRedisTime(redis: RedisServer, effort: Effort): Promise<Section> {
  const rows = SHAPES.flatMap(([keys, batch]) =>
    Object.entries(POLICIES).map(([name, limit]) => {
      const store = redisStore({
        url: redis.url,
        prefix: `time-${limit.algorithm}-${keys}-${batch}`,
      });
      const limiter = createLimiter({ store, policies: patient({ api: { limits: [limit] } }) });
      const check = async (from: number, checks: number) => {
        const requests = Array.from(
          { length: checks },
          (_, index) => `user:${(from + index) % keys}`,
        );
        const decisions = await Promise.all(
          requests.map((key) => limiter.check({ policy: "api", key })),
        );
        if (!decisions.every(({ allowed }) => allowed)) throw new Error(`${name} has denied`);
      };
      return {
        contender: nameOf(name, keys, batch),
        keys,
        batch,
        limiter,
        check,
        values: [] as number[],
      };
    }),
  );
  for (const { keys, check } of rows)
    for (let from = 0; from < keys; from += 100) await check(from, 100);
  for (let round = 0; round < effort.rounds; round += 1) {
    for (const { batch, check, values } of rows) {
      const beforeUs = await cpuUsOf(redis.client);
      let checks = 0;
      for (
        const endMs = performance.now() + effort.sliceMs;
        performance.now() < endMs;
        checks += batch
      )
        await check(checks, batch);
      values.push(((await cpuUsOf(redis.client)) - beforeUs) / checks);
    }
  }
  await Promise.all(rows.map(({ limiter }) => limiter.close()));
  return {
    title: "Processor time of Redis",
    how: "For each allowed check. The checks of one tick of the event loop share a script call.",
    measurements: rows.map(({ contender, values }) => ({ contender, unit: "µs", values })),
  };
}

// What hybrid saves on ordinary traffic, in which most keys are rare. The simulator counts the key updates, and real
// servers show the time of Redis.

import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, isCounted, type PolicyOptions, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { simulate } from "tidegate-simulator";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { Histogram } from "../process/histogram.ts";
import type { Measurement, Section } from "../report/section.ts";
import { createSchedule } from "../traffic/schedule.ts";
import { cpuUsOf } from "./redis-use.ts";

const NODES = 8;
const USUAL = { perMinute: 100, keys: 10_000, rate: 200 };
const WORKLOADS = {
  "10,000 users, 100 a minute": USUAL,
  "10,000 users, 1,000 a minute": { ...USUAL, perMinute: 1_000 },
  "200 tenants, 6,000 a minute": { ...USUAL, perMinute: 6_000, keys: 200 },
  ...Object.fromEntries(
    [3, 15, 50].map((each) => [
      `one key, ${each} a second on each node`,
      { perMinute: 600_000, keys: 1, rate: NODES * each },
    ]),
  ),
};

function contenders(perMinute: number): Record<string, PolicyOptions> {
  const central = {
    limits: [tokenBucket({ capacity: perMinute, refill: `${perMinute}/m` })],
    timeout: "1s",
  };
  const hybrid = { ...central, coordination: "hybrid" } as const;
  return { central, hybrid, "hybrid, maxOvershoot 0.25": { ...hybrid, maxOvershoot: 0.25 } };
}

export const longTailBenchmark: Benchmark = {
  name: "long-tail",
  page: "hybrid.md",
  async *run({ quick }) {
    yield await keyUpdates(quick ? 10 : 120);
    yield await redisTime(quick ? 5 : 60);
  },
};

async function keyUpdates(seconds: number): Promise<Section> {
  const measurements: Measurement[] = [];
  for (const [name, { perMinute, keys, rate }] of Object.entries(WORKLOADS)) {
    const { configurations } = await simulate({
      name,
      duration: `${seconds}s`,
      nodes: { count: NODES },
      traffic: [{ rate, spread: "round-robin", keys: { count: keys, distribution: "zipf" } }],
      configurations: contenders(perMinute),
    });
    const unit = "per request" as const;
    const columns = configurations.map((run) => ({
      title: run.name,
      unit,
      value: run.keyUpdates / run.requests,
    }));
    measurements.push({ contender: name, unit, values: [], columns });
  }
  const how =
    `Simulated: ${seconds} s from the start of ${NODES} nodes behind round robin. Users and tenants send 200 ` +
    "requests a second, with a Zipf spread. With maxOvershoot, each node also announces itself once a second.";
  return { title: "Key updates for a request", how, measurements };
}

async function redisTime(seconds: number): Promise<Section> {
  const idle = await startRedis();
  const sides = await Promise.all(
    Object.entries(contenders(USUAL.perMinute)).map(async ([contender, api]) => {
      const redis = await startRedis();
      const nodes = Array.from({ length: NODES }, () =>
        createLimiter({ store: redisStore({ url: redis.url }), policies: { api } }),
      );
      return { contender, redis, nodes, latency: new Histogram() };
    }),
  );
  const readCpu = () =>
    Promise.all(
      sides.map(async ({ redis }) => (await cpuUsOf(redis.client)) - (await cpuUsOf(idle.client))),
    );
  try {
    // The nodes connect, and count each other.
    await sleep(4_000);
    const { dueUs, keys } = createSchedule({
      seed: 1,
      perSecond: USUAL.rate,
      durationMs: 1_000 * seconds,
      keys: USUAL.keys,
      zipf: 1,
    });
    const before = await readCpu();
    const startMs = performance.now();
    for (const [index, us] of dueUs.entries()) {
      const waitMs = startMs + us / 1_000 - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      for (const offset of sides.keys()) {
        const { nodes, latency } = sides[(index + offset) % sides.length]!;
        const sentMs = performance.now();
        const decision = await nodes[index % NODES]!.check({
          policy: "api",
          key: `user:${keys[index]}`,
        });
        latency.add(performance.now() - sentMs);
        if (!isCounted(decision)) throw new Error("Redis did not answer in time");
      }
    }
    const after = await readCpu();
    const measurements = sides.map(
      ({ contender, latency }, index): Measurement => ({
        contender,
        unit: "µs",
        values: [(after[index]! - before[index]!) / dueUs.length],
        columns: [50, 99].map((rank) => ({
          title: `p${rank}`,
          unit: "ms",
          value: latency.percentile(rank / 100),
        })),
      }),
    );
    const how = `The first workload for ${seconds} s. Each contender has a real Redis; an idle one is subtracted.`;
    return {
      title: "Processor time of Redis for a request",
      how,
      measurements,
      comparator: "central",
    };
  } finally {
    await Promise.all(sides.flatMap(({ nodes }) => nodes.map((node) => node.close())));
    await Promise.all([idle, ...sides.map(({ redis }) => redis)].map((redis) => redis.stop()));
  }
}

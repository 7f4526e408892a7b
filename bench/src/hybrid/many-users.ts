// A million users at 15,000 requests a second: the work of Redis, beside one INCR for each request.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import {
  createLimiter,
  fixedWindow,
  isCounted,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { count } from "../report/figures.ts";
import type { Measurement } from "../report/section.ts";
import { percentile } from "../report/statistics.ts";
import { createSchedule } from "../traffic/schedule.ts";
import { isAllowed, type Verdict, verifyLimiter } from "../verify.ts";
import { beginAccount, type RedisUse } from "./redis-use.ts";

const NODES = 5;
export const TRAFFIC = { seed: 1, perSecond: 15_000, keys: 1_000_000, zipf: 1 };
/** In the warm-up, the busy users empty their buckets. The measurement spans one whole window. */
const FULL = { warmUpMs: 16_000, measuredMs: 10_000 };
const QUICK = { warmUpMs: 4_000, measuredMs: 1_000 };

export const BUCKET = [tokenBucket({ capacity: 100, refill: "10/s" })];
const WINDOW = { limit: 100, window: "10s" };
export const CREDIT = { coordination: "hybrid" } as const;
export const INCR = "Lua INCR";
const HYBRID = "hybrid";
const SLIDING = `${HYBRID}, sliding window`;
const POLICIES: Readonly<Record<string, PolicyOptions>> = {
  [INCR]: { limits: [fixedWindow(WINDOW)] },
  [HYBRID]: { ...CREDIT, limits: BUCKET },
  [SLIDING]: { ...CREDIT, limits: [slidingWindow(WINDOW)] },
  central: { limits: BUCKET },
};
const COMMANDS = "Redis commands per request";
/** `hybrid` must save nine of ten commands, compared with one for each request. */
export const MAX_COMMANDS = 0.1;
const IN_MEMORY = "decided in memory";

export const manyUsersBenchmark: Benchmark = {
  name: "many-users",
  page: "hybrid.md",
  async *run({ quick }) {
    const times = quick ? QUICK : FULL;
    const measurements: Measurement[] = [];
    for (const contender of Object.keys(POLICIES))
      measurements.push(await measure(contender, times));
    yield {
      title: "A million users",
      how:
        `The work of Redis, the latency and the accuracy at ${count(TRAFFIC.perSecond)} requests a second, for ` +
        `${times.measuredMs / 1_000} s after a warm-up. The second user sends half as much as the first, the ` +
        `third a third, and so on. The nodes are ${NODES} limiters in one process, each with its own ` +
        "connection. Each user has a token bucket of 100 that refills at 10 a second, or a window of 100 in 10 " +
        "s.",
      valuesTitle: "Redis CPU per request",
      measurements,
      comparator: INCR,
      bounds: [HYBRID, SLIDING].map((contender) => ({
        title: `A million users, ${contender}: ${COMMANDS}`,
        contender,
        column: COMMANDS,
        atMost: MAX_COMMANDS,
      })),
    };
  },
};

interface BenchNode {
  checkNow(request: { policy: "api"; key: string }): Verdict | undefined;
  check(request: { policy: "api"; key: string }): Promise<Verdict>;
  close(): Promise<unknown>;
}

async function openNode(contender: string, url: string): Promise<BenchNode> {
  // Under "allow", isCounted() reveals a check that has timed out.
  const api = { ...POLICIES[contender]!, timeout: "1s", onStoreFailure: "allow" } as const;
  if (contender !== INCR)
    return createLimiter<string>({ store: redisStore({ url }), policies: { api } });
  return openIncrNode(url);
}

export async function openIncrNode(url: string): Promise<BenchNode> {
  const client = new Redis(url);
  const script =
    "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 10) end return n";
  const sha = String(await client.script("LOAD", script));
  return {
    check: async ({ key }) => ({
      allowed: Number(await client.evalsha(sha, 1, key)) <= WINDOW.limit,
      source: "store",
    }),
    checkNow: () => undefined,
    close: () => client.quit(),
  };
}

export function verifyNode(name: string, node: BenchNode): Promise<void> {
  return verifyLimiter(name, async (key) => {
    const request = { policy: "api", key } as const;
    return isAllowed(node.checkNow(request) ?? (await node.check(request)));
  });
}

async function measure(
  contender: string,
  { warmUpMs, measuredMs }: typeof FULL,
): Promise<Measurement> {
  const { dueUs, keys } = createSchedule({ ...TRAFFIC, durationMs: warmUpMs + measuredMs });
  const first = dueUs.findIndex((us) => us >= 1_000 * warmUpMs);
  const redis = await startRedis();
  const nodes = await Promise.all(
    Array.from({ length: NODES }, () => openNode(contender, redis.url)),
  );
  const ideal = createLimiter<string>({
    policies: { api: { limits: POLICIES[contender]!.limits } },
  });
  const tally = new Tally(keys.length - first);
  try {
    await verifyNode(contender, nodes[0]!);

    let readUse: (() => Promise<RedisUse>) | undefined;
    const startMs = performance.now();
    for (const [index, user] of keys.entries()) {
      while (performance.now() < startMs + dueUs[index]! / 1_000) await sleep(1);
      if (index === first) readUse = await beginAccount(redis.client);
      const request = { policy: "api", key: `user:${user}` } as const;
      const isIdeal = ideal.checkNow(request)!.allowed;
      const sentMs = performance.now();
      const node = nodes[index % NODES]!;
      const atOnce = node.checkNow(request);
      const record = (answer: Verdict) =>
        index >= first && tally.add({ user, isIdeal, sentMs }, answer);
      if (atOnce) record(atOnce);
      else void node.check(request).then(record);
      if (atOnce && index >= first) tally.inMemory += 1;
    }
    const { cpuUs, calls, updates } = await readUse!();
    const requests = keys.length - first;
    return {
      contender,
      unit: "µs",
      values: [cpuUs / requests],
      columns: [
        { title: COMMANDS, unit: "per request", value: calls / requests },
        { title: "key updates per request", unit: "per request", value: updates / requests },
        ...tally.columns(),
      ],
    };
  } finally {
    await Promise.all(nodes.map((node) => node.close()));
    await redis.stop();
  }
}

/** Counts the answers of a measurement, by user. */
class Tally {
  readonly #allowed = new Uint32Array(TRAFFIC.keys);
  readonly #ideal = new Uint32Array(TRAFFIC.keys);
  readonly #heavy = new Set<number>();
  readonly #latencyMs: Float64Array;
  #answers = 0;
  inMemory = 0;
  #degraded = 0;

  /** Allocates for all requests in advance, so that counting does not slow down the measured code. */
  constructor(maxRequests: number) {
    this.#latencyMs = new Float64Array(maxRequests);
  }

  add(
    { user, isIdeal, sentMs }: { user: number; isIdeal: boolean; sentMs: number },
    answer: Verdict,
  ): void {
    this.#latencyMs[this.#answers] = performance.now() - sentMs;
    this.#answers += 1;
    if (!isCounted(answer)) this.#degraded += 1;
    if (answer.allowed) this.#allowed[user]! += 1;
    if (isIdeal) this.#ideal[user]! += 1;
    else this.#heavy.add(user);
  }

  columns(): NonNullable<Measurement["columns"]> {
    if (this.#degraded > 0) throw new Error("Redis did not answer in time");
    const ofIdeal = (users: readonly number[]) => {
      const sum = (units: Uint32Array) => users.reduce((total, user) => total + units[user]!, 0);
      return sum(this.#allowed) / sum(this.#ideal);
    };
    const latencyMs = this.#latencyMs.subarray(0, this.#answers);
    return [
      { title: IN_MEMORY, unit: "%", value: (100 * this.inMemory) / this.#answers },
      { title: "p50", unit: "µs", value: 1_000 * percentile(latencyMs, 0.5) },
      { title: "p99", unit: "µs", value: 1_000 * percentile(latencyMs, 0.99) },
      { title: "allowed ÷ ideal", unit: "of ideal", value: ofIdeal([...this.#ideal.keys()]) },
      { title: "heavy users ÷ ideal", unit: "of ideal", value: ofIdeal([...this.#heavy]) },
    ];
  }
}

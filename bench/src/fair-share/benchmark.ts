// Fair shares with four processes on one Redis: the shares under a flood, a lone key, and the time of Redis.

import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { type Contender, startContender } from "../process/contender.ts";
import type { Chart } from "../report/chart.ts";
import { count } from "../report/figures.ts";
import { type Bound, figure, type Section } from "../report/section.ts";
import type { Orders } from "./node.ts";
import { measureRedisTime } from "./redis-time.ts";
import { BUCKET, CROWD, exactShares, LONE, NODES, RATE, type Tenant } from "./tenants.ts";

const FILE = new URL("./node.ts", import.meta.url);
/** Until then, the first burst and the head starts are used up. */
const WARM_UP_S = 4;
const ASKED = "asked for";
const EXACT = "exact share";
const DEVIATION = "deviation";
const COMMON = "with one token bucket";

export const fairShareBenchmark: Benchmark = {
  name: "fair-share",
  page: "fair-share.md",
  async *run(effort) {
    const redis = await startRedis();
    const nodes: Contender[] = [];
    try {
      for (let node = 0; node < NODES; node += 1)
        nodes.push(await startContender(`node ${node}`, FILE, [`${node}`, redis.url]));
      const seconds = effort.quick ? 4 : 30;
      const send = (policy: Orders["policy"], tenants: readonly Tenant[]) =>
        sendTraffic(redis, nodes, { policy, tenants, seconds });
      const crowd = await send("fair", CROWD);
      yield sharesOf(crowd, await send("common", CROWD), seconds);
      yield totalsOf(crowd, await send("fair", LONE), seconds);
      yield await measureRedisTime(redis, effort);
    } finally {
      await Promise.all(nodes.map((node) => node.stop()));
      await redis.stop();
    }
  },
  charts: ([shares]) => ({ "fair-share": chartOf(shares!) }),
};

/** The sum of a count of node.ts over all nodes. "allowed" is the most that the bucket had. */
type Counts = (name: string) => number;

async function sendTraffic(
  redis: RedisServer,
  nodes: readonly Contender[],
  { seconds, ...traffic }: Pick<Orders, "policy" | "tenants"> & { seconds: number },
): Promise<Counts> {
  await redis.client.flushall();
  const startMs = Date.now();
  const fromMs = startMs + 1_000 * WARM_UP_S;
  const orders: Orders = { ...traffic, startMs, fromMs, untilMs: fromMs + 1_000 * seconds };
  const results = await Promise.all(nodes.map((node) => node.measure(orders)));
  results.push({ allowed: BUCKET.capacity + (RATE * (Date.now() - startMs)) / 1_000 });
  return (name) => results.reduce((sum, counts) => sum + (counts[name] ?? 0), 0);
}

function nameOf({ key, weight, guaranteed, isNew }: Tenant): string {
  if (isNew) return key;
  return `${key}, weight ${weight}${guaranteed ? ` + ${guaranteed}/s` : ""}`;
}

function sharesOf(fair: Counts, common: Counts, seconds: number): Section {
  const exact = exactShares(CROWD).map((rate) => rate * seconds);
  const measurements = CROWD.map((tenant, index) => {
    const { key, asks } = tenant;
    const columns = [
      { title: EXACT, unit: "units", value: exact[index]! },
      { title: DEVIATION, unit: "%", value: 100 * Math.abs(fair(key) / exact[index]! - 1) },
      { title: ASKED, unit: "units", value: asks * seconds },
      { title: COMMON, unit: "units", value: common(key) },
    ] as const;
    return { contender: nameOf(tenant), unit: "units", values: [fair(key)], columns } as const;
  });
  return {
    title: "Shares under a flood",
    how:
      `${NODES} processes share ${RATE}/s with a capacity of ${BUCKET.capacity}, for ${seconds} s after a start of ` +
      `${WARM_UP_S} s. The flooder asks for 1,000 times its share. Each newcomer has a new key.`,
    valuesTitle: "allowed",
    measurements,
    bounds: measurements.map(({ contender }): Bound => {
      return { title: `${contender}: deviation`, contender, column: DEVIATION, atMost: 5 };
    }),
  };
}

function totalsOf(crowd: Counts, lone: Counts, seconds: number): Section {
  const beyond = { atMost: 1 };
  const rows = [
    ["the crowd ÷ capacity and refill", "of ideal", crowd("all") / crowd("allowed"), beyond],
    ["a lone key ÷ capacity and refill", "of ideal", lone("all") / lone("allowed"), beyond],
    [
      "a lone key ÷ the refill, after the start",
      "of ideal",
      lone("alone") / (RATE * seconds),
      { atLeast: 0.99 },
    ],
    ["denied newcomers", "units", crowd("newcomers denied"), { atMost: 0 }],
    ["answers to the crowd from Redis", "units", crowd("from store")],
    ["denials from a node's cache", "units", crowd("from cache")],
    ["denials for overload", "units", crowd("from overload")],
  ] as const;
  return {
    title: "Totals",
    how: `Of the same run, and of one in which a lone key asks for ${count(LONE[0]!.asks)}/s.`,
    valuesTitle: "measured",
    measurements: rows.map(([contender, unit, value]) => ({ contender, unit, values: [value] })),
    bounds: rows.flatMap(([contender, , , bound]) =>
      bound ? { title: contender, contender, ...bound } : [],
    ),
  };
}

function chartOf(shares: Section): Chart {
  const groups = CROWD.map((tenant) => {
    const value = (column?: string) => figure(shares, nameOf(tenant), column).value;
    const bar = (label: string, column?: string) => {
      const rate = (value(column) * tenant.asks) / value(ASKED);
      return {
        label,
        value: rate,
        text: `${rate.toFixed(1)}/s`,
        tone: column ? "other" : "ours",
      } as const;
    };
    return [bar(`${nameOf(tenant)}: demand ${count(tenant.asks)}/s`), bar("", COMMON)];
  });
  return {
    title: `${RATE}/s for all tenants`,
    hint: "allowed by a fair share, and in grey by one token bucket",
    groups,
  };
}

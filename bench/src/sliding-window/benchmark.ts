// How closely the windows of Tidegate and its peers keep to "at most N in any window", on made and on real traffic.

import { mock } from "node:test";
import type { ReplayedRequest } from "tidegate-simulator";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { MINUTE_MS, readTrace } from "../everyday-limits/traffic.ts";
import { count } from "../report/figures.ts";
import type { Column, Measurement } from "../report/section.ts";
import { CONTENDERS, type Decide, type Rule } from "./contenders.ts";

const START_MS = Date.UTC(2027, 0, 1);
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const HUNDRED_A_MINUTE = { limit: 100, windowMs: MINUTE_MS };

function oneCaller(length: number, timeOf: (index: number) => number): ReplayedRequest[] {
  return Array.from({ length }, (_, index) => ({ atMs: timeOf(index), key: "caller" }));
}

function listWorkloads(): [title: string, rule: Rule, requests: ReplayedRequest[]][] {
  const wordpress = readTrace("wordpress", DAY_MS);
  return [
    [
      "A job sends 80 every 61 seconds, at 100 a minute",
      HUNDRED_A_MINUTE,
      oneCaller(8_000, (index) => Math.floor(index / 80) * 61_000 + (index % 80) * 5),
    ],
    [
      "One request, and a flood from 0:59 on, at 100 a minute",
      HUNDRED_A_MINUTE,
      oneCaller(20_000, (index) => (index === 0 ? 0 : 58_990 + 10 * index)),
    ],
    ["The WordPress trace, at 30 a minute", { limit: 30, windowMs: MINUTE_MS }, wordpress],
    ["The WordPress trace, at 100 an hour", { limit: 100, windowMs: HOUR_MS }, wordpress],
    [
      "The NASA trace, at 50 in 15 minutes",
      { limit: 50, windowMs: 15 * MINUTE_MS },
      readTrace("nasa", DAY_MS),
    ],
  ];
}

export const slidingWindowBenchmark: Benchmark = {
  name: "sliding-window",
  page: "sliding-window.md",
  async *run() {
    const redis = await startRedis();
    try {
      for (const [title, rule, requests] of listWorkloads()) {
        const measurements: Measurement[] = [];
        for (const [contender, create] of Object.entries(CONTENDERS)) {
          const columns = await replay(requests, rule, create(rule, redis));
          measurements.push({ contender, unit: "units", values: [], columns });
        }
        yield { title, how: `${count(requests.length)} requests.`, measurements };
      }
    } finally {
      await redis.stop();
    }
  },
};

/** Compares each answer with an exact log of the requests that the contender has allowed. */
async function replay(
  requests: readonly ReplayedRequest[],
  { limit, windowMs }: Rule,
  decide: Decide,
): Promise<Column[]> {
  const allowedByKey = new Map<string, number[]>();
  let deniedWithRoom = 0;
  let peak = 0;

  mock.timers.enable({ apis: ["Date"], now: START_MS });
  try {
    for (const { atMs, key } of requests) {
      mock.timers.setTime(START_MS + atMs);
      const inWindow = (allowedByKey.get(key) ?? []).filter((time) => atMs - time < windowMs);
      allowedByKey.set(key, inWindow);

      if (await decide(key)) {
        peak = Math.max(peak, inWindow.push(atMs));
      } else if (inWindow.length < limit) {
        deniedWithRoom += 1;
      }
    }
  } finally {
    mock.timers.reset();
  }

  return [
    { title: "denied with room", unit: "units", value: deniedWithRoom },
    { title: "peak ÷ limit", unit: "ratio", value: peak / limit },
  ];
}

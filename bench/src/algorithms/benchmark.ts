// Measures the processor time of each algorithm, and of the calls beyond a plain check, in memory and in one Redis. The
// tables have only ratios: the speed of a plain check is in those of "memory" and "central".

import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark, Effort } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import type { Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { ALGORITHMS, CALLS, type Subject } from "./subjects.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const KEYS = "10000";
const IN_FLIGHT = 256;

export const algorithmsBenchmark: Benchmark = {
  name: "algorithms",
  async run(effort) {
    const how =
      "The sliding log has a window of ten seconds. The last row combines a token bucket, a sliding window " +
      "and a calendar window.";
    return measureBoth({ title: "Algorithms", how, subjects: ALGORITHMS }, effort);
  },
};

export const callsBenchmark: Benchmark = {
  name: "calls",
  async run(effort) {
    const how =
      "*Reserve and settle* charges an estimated cost and corrects it later. *Permit and release* takes a " +
      "slot of a concurrency limit and gives it back. Each such pair counts as one call. The other rows use " +
      "token buckets, except the last: its policy has seven limits, on requests, input tokens, output tokens " +
      "and money.";
    return measureBoth({ title: "Calls", how, subjects: CALLS }, effort);
  },
};

/** Returns the table of memory and that of Redis. The first subject is the measure of the others. */
async function measureBoth(
  { title, how, subjects }: { title: string; how: string; subjects: readonly Subject[] },
  { rounds, sliceMs }: Effort,
): Promise<Section[]> {
  const names = subjects.map(({ name }) => name);
  const request = { sliceMs, concurrency: IN_FLIGHT };
  const measure = async (...port: string[]) => {
    const args = [KEYS, ...port];
    const results = await measureInTurn({ file: FILE, names, args, rounds, request });
    const measurements = results.map((own, index) => {
      const values = own.map(({ us }, round) => us! / results[0]![round]!.us!);
      const value = median(own.map(({ commands = 0 }) => commands));
      const columns = port.map(() => ({ title: "commands", unit: "commands", value }) as const);
      return { contender: names[index]!, unit: "ratio", values, columns } as const;
    });
    return { valuesTitle: `processor time ÷ ${names[0]}, median [min – max]`, measurements };
  };
  const redis = await startRedis();
  try {
    return [
      {
        title: `${title} in memory`,
        how:
          "The processor time of a call, as a multiple of the first row's. Less is better. The calls run one at " +
          `a time, over 10,000 keys in turn. ${how}`,
        ...(await measure()),
      },
      {
        title: `${title} in Redis`,
        how:
          `Redis' processor time for the same ${title.toLowerCase()}, with ${IN_FLIGHT} calls in flight. Less is ` +
          "better. The last column counts the Redis commands for each call, including those inside scripts.",
        ...(await measure(String(redis.port))),
      },
    ];
  } finally {
    await redis.stop();
  }
}

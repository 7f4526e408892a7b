// Measures the bytes of a key in memory and in Redis.

import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { FLEXIBLE, PAGE } from "../first-example/settings.ts";
import { startContender } from "../process/contender.ts";
import { barOf, count, showGain } from "../report/figures.ts";
import { type Measurement, ratio } from "../report/section.ts";
import { BUSY, OPEN_RESERVATION, QUIET, SUBJECTS } from "./subjects.ts";

const FILE = new URL("./bytes.ts", import.meta.url);
const KEYS = 100_000;
const REDIS_KEYS = 1_000;
/** A further entry's size is the mean of this many. */
const FURTHER = 15;
const EACH_MORE = "each further entry";

export const sizeBenchmark: Benchmark = {
  name: "size",
  page: PAGE,
  async *run() {
    const redis = await startRedis();
    try {
      yield {
        title: "Bytes per key in memory",
        how:
          "The memory that one key takes in the process, without the key's own string. Less is better. We " +
          `measure how much the heap and the array buffers grow for up to ${count(KEYS)} keys, after a garbage ` +
          "collection. A *busy* key has had requests throughout its window, and any other key only one. Logs, " +
          "permits and reservations store an entry for each request, and the last column gives its size.",
        valuesTitle: "per key",
        measurements: [...(await measureAll(KEYS)), await measureRow(FLEXIBLE, false, KEYS)],
        comparator: FLEXIBLE,
      };
      yield {
        title: "Bytes per key in Redis",
        how:
          "The memory that one key takes in Redis. Less is better. The figure is the `MEMORY USAGE` of all " +
          "Redis keys that Tidegate writes for it, including their names.",
        valuesTitle: "per key",
        measurements: await measureAll(REDIS_KEYS, String(redis.port)),
      };
    } finally {
      await redis.stop();
    }
  },
  answer([memory]) {
    const keysPerByte = (name: string) => ratio(memory!, FLEXIBLE, name);
    const ours = [QUIET, BUSY, "token bucket", "sliding log", OPEN_RESERVATION].map((name) => {
      return { ...barOf(memory!, name), label: `Tidegate, ${name}`, tone: "ours" as const };
    });
    return [
      {
        question: "How much memory does a key take?",
        text:
          "With a sliding window and one request for each key, the same memory holds " +
          `${showGain(keysPerByte(QUIET), "as many keys as with rate-limiter-flexible")}. If all keys are busy ` +
          `throughout their window, it holds ${showGain(keysPerByte(BUSY), "as many")}. A sliding log, a ` +
          "concurrency limit and open reservations store an entry for each request.",
        name: "size",
        chart: {
          title: "Memory per key",
          hint: "less is better",
          groups: [ours, [barOf(memory!, FLEXIBLE)]],
        },
        section: memory!,
        comparisons: [
          { work: "quiet keys per megabyte", other: FLEXIBLE, ratio: keysPerByte(QUIET) },
          { work: "busy keys per megabyte", other: FLEXIBLE, ratio: keysPerByte(BUSY) },
        ],
      },
    ];
  },
};

async function measureAll(keys: number, ...port: string[]): Promise<Measurement[]> {
  const rows: Measurement[] = [];
  for (const { name, hasEntries = false } of SUBJECTS) {
    rows.push(await measureRow(name, hasEntries, keys, ...port));
  }
  return rows;
}

async function measureRow(name: string, hasEntries: boolean, keys: number, ...port: string[]) {
  const weigh = async (keyCount: number, entries: number) => {
    const args = [name, String(keyCount), String(entries), ...port];
    const contender = await startContender(name, FILE, args);
    return (await contender.measure().finally(contender.stop)).bytesPerKey!;
  };
  // A pass over the busy keys must be shorter than a span.
  const one = await weigh(name === BUSY ? keys / 2 : keys, 1);
  const value = hasEntries ? ((await weigh(keys / 10, 1 + FURTHER)) - one) / FURTHER : Number.NaN;
  const columns = [{ title: EACH_MORE, unit: "bytes", value }] as const;
  return { contender: name, unit: "bytes", values: [one], columns } as const;
}

// Measures the memory, the handles and the files of the services, and finds those that grow.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { eventually } from "../../support/eventually.ts";
import type { Member } from "./services.ts";

const MIB = 2 ** 20;

/** The growth that is no leak, from the second quarter of a run to the last. */
const NOISE = {
  "heap, MiB": 4,
  "resident memory, MiB": 48,
  "open files and sockets": 12,
  "handles and timers": 24,
  files: 4,
  // A file of counts grows by 8 MiB before it is replaced.
  "largest folder, MiB": 9,
  "Redis, MiB": 3,
  "Redis connections": 4,
};

export type Gauges = Partial<Record<keyof typeof NOISE, number>>;

/** Reads one process after a garbage collection, the data directories of all, and Redis. */
export async function readGauges(
  member: Member,
  directory: string,
  redis?: Redis,
): Promise<Gauges> {
  const { heapUsed, external, rss } = await collectGarbage(member);
  const page = await member.metrics();
  const metric = (name: string) => Number(page.match(new RegExp(`^${name} (.+)`, "m"))?.[1]);
  const info = await redis?.info();
  const field = (name: string) => Number(info!.match(new RegExp(`^${name}:(\\d+)`, "m"))![1]);
  const folders = readdirSync(directory).map((name) => filesIn(join(directory, name)));
  return {
    "heap, MiB": (heapUsed + external) / MIB,
    "resident memory, MiB": rss / MIB,
    // Only Linux has this metric.
    ...(process.platform === "linux" && { "open files and sockets": metric("process_open_fds") }),
    "handles and timers": sumOf(
      Array.from(page.matchAll(/^nodejs_active_resources\{.*\} (.+)/gm), ([, count]) => +count!),
    ),
    files: folders.flat().length,
    "largest folder, MiB": Math.max(0, ...folders.map(sumOf)) / MIB,
    ...(info && {
      "Redis, MiB": field("used_memory_dataset") / MIB,
      "Redis connections": field("connected_clients"),
    }),
  };
}

function collectGarbage({ process: { pid, log } }: Member): Promise<NodeJS.MemoryUsage> {
  const from = log().length;
  process.kill(pid, "SIGUSR2");
  return eventually(() => JSON.parse(/^\{"collected":.*/m.exec(log().slice(from))![0]).collected);
}

const sumOf = (numbers: readonly number[]) => numbers.reduce((sum, one) => sum + one, 0);

/** Returns the sizes of the files. The history is left out: it gets a step each minute, until it is two days old. */
function filesIn(folder: string): number[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => !path.includes(".history"))
    .map((path) => statSync(join(folder, path), { throwIfNoEntry: false }))
    .flatMap((file) => (file?.isFile() ? [file.size] : []));
}

/** With fewer samples, a single one decides a median, and the run is still warming up. */
export const LEAST_SAMPLES = 40;

/** Compares the median of the last quarter with that of the second. In the first, caches fill and code is compiled. */
export function trendsOf(samples: readonly Gauges[]) {
  return (Object.keys(samples[0]!) as (keyof Gauges)[]).map((name) => {
    const [, early, , late] = [0, 1, 2, 3].map((quarter) => {
      const [from, to] = [quarter, quarter + 1].map((end) => (samples.length * end) / 4);
      const values = samples.slice(Math.floor(from!), Math.ceil(to!)).map((one) => one[name]!);
      return values.sort((a, b) => a - b)[values.length >> 1]!;
    }) as [number, number, number, number];
    return { name, early, late, isFlat: late <= early + NOISE[name] };
  });
}

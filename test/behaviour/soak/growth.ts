// Measures the memory, the handles and the files of the nodes, and finds those that grow.
//
// The soak takes a sample of all gauges again and again. A leak shows as a gauge whose median still rises after the
// nodes have warmed up. To read the heap of another process, that process is started with a handler of SIGUSR2, which
// collects its garbage and logs its sizes.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";

export const MIB = 2 ** 20;

/** The growth that is no leak, from the second quarter of a run to the last. */
const ALLOWED_GROWTH = {
  "heap, MiB": 4,
  "heap less code, MiB": 4,
  "resident memory, MiB": 48,
  "open files and sockets": 12,
  "handles and timers": 24,
  files: 4,
  // A database grows by 8 MiB of counts before a snapshot replaces them.
  "largest folder, MiB": 9,
  // Deleting the replaced counts fills SQLite's write-ahead log at once. It is cut back only if it exceeds 16 MiB.
  "largest log, MiB": 16,
  "data, MiB": 3,
  "rows, MiB": 1,
  connections: 4,
};

export type Gauges = Partial<Record<keyof typeof ALLOWED_GROWTH, number>>;

/** The options of Node for `readProcess`. Only a collected heap shows a leak. */
export const COLLECT_ON_SIGNAL = [
  "--expose-gc",
  `--import=data:text/javascript,process.on("SIGUSR2", () => {
    gc();
    const collected = { ...process.memoryUsage(), handles: process.getActiveResourcesInfo().length };
    const sizes = process.getBuiltinModule("v8").getHeapCodeStatistics();
    collected.code = sizes.code_and_metadata_size + sizes.bytecode_and_metadata_size;
    process.stderr.write(JSON.stringify({ collected }) + String.fromCharCode(10));
  })`,
];

/** Reads a process after a garbage collection. */
export async function readProcess({ pid, log }: TidegateProcess): Promise<Gauges> {
  const logLengthBefore = log().length;
  process.kill(pid, "SIGUSR2");
  const { heapUsed, external, code, rss, handles } = await eventually(() => {
    // Throws until the process has logged its line.
    const line = /^\{"collected":.*/m.exec(log().slice(logLengthBefore))![0];
    return JSON.parse(line).collected;
  });

  return {
    "heap, MiB": (heapUsed + external) / MIB,
    "heap less code, MiB": (heapUsed + external - code) / MIB,
    "resident memory, MiB": rss / MIB,
    ...(process.platform === "linux" && {
      "open files and sockets": readdirSync(`/proc/${pid}/fd`).length,
    }),
    "handles and timers": handles,
  };
}

/** Reads the data directories of all services. A folder is measured without its write-ahead log. */
export function readFolders(directory: string): Gauges {
  const folders = readdirSync(directory).map((name) => filesIn(join(directory, name)));
  const largestMib = (select: (file: SizedFile) => boolean) =>
    Math.max(0, ...folders.map((files) => bytesOf(files.filter(select)))) / MIB;

  return {
    files: folders.flat().length,
    "largest folder, MiB": largestMib((file) => !isLog(file)),
    "largest log, MiB": largestMib(isLog),
  };
}

interface SizedFile {
  readonly path: string;
  readonly bytes: number;
}

const isLog = ({ path }: SizedFile) => path.endsWith("-wal");
const bytesOf = (files: readonly SizedFile[]) => files.reduce((sum, { bytes }) => sum + bytes, 0);

/** Skips a file that a running node deletes after the listing. */
function filesIn(folder: string): SizedFile[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).flatMap((path) => {
    const stats = statSync(join(folder, path), { throwIfNoEntry: false });
    return stats?.isFile() ? [{ path, bytes: stats.size }] : [];
  });
}

/** With fewer samples, a single one decides a median, and the run is still warming up. */
export const MIN_SAMPLES = 40;

/**
 * Compares the median of the last quarter with that of the second. In the first, caches fill and code is compiled. The
 * medians of the sixths show whether a growth within the margin levels off.
 */
export function trendsOf(samples: readonly Gauges[]) {
  return (Object.keys(samples[0]!) as (keyof Gauges)[]).map((name) => {
    const values = samples.map((sample) => sample[name]!);
    const [, secondQuarter, , lastQuarter] = mediansOf(values, 4);
    return {
      name,
      sixths: mediansOf(values, 6),
      isFlat: lastQuarter! <= secondQuarter! + ALLOWED_GROWTH[name],
    };
  });
}

/** Cuts the values into parts of equal length, and returns the median of each. */
function mediansOf(values: readonly number[], partCount: number): number[] {
  const length = values.length / partCount;
  return Array.from({ length: partCount }, (_, index) => {
    const part = values.slice(Math.floor(index * length), Math.ceil((index + 1) * length));
    part.sort((a, b) => a - b);
    return part[Math.floor(part.length / 2)]!;
  });
}

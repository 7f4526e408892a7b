// Measures the heap, for tests of memory bounds. A file that does so needs its own process.

import v8, { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

const NOISE_BYTES = 20_000;

/** Returns the bytes of the heap after a garbage collection. */
export function heapUsed(): number {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  return process.memoryUsage().heapUsed;
}

/**
 * Like heapUsed(), once the heap has stopped shrinking. The test runner frees the promises of earlier tests only some
 * ticks after a collection. A baseline that still includes them would hide as much growth.
 */
export async function settledHeapUsed(): Promise<number> {
  for (;;) {
    const earlier = heapUsed();
    await new Promise(setImmediate);
    await new Promise(setImmediate);
    const later = heapUsed();
    if (later > earlier - NOISE_BYTES) return later;
  }
}

/** Runs synchronous work, for which the heap seems to have this maximum size. */
export function withHeapLimit<Result>(bytes: number, work: () => Result): Result {
  const { getHeapStatistics } = v8;
  v8.getHeapStatistics = () => ({ ...getHeapStatistics(), heap_size_limit: bytes });
  try {
    return work();
  } finally {
    v8.getHeapStatistics = getHeapStatistics;
  }
}

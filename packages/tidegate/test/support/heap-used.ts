import v8, { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Returns the bytes of the heap after a garbage collection. */
export function heapUsed(): number {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  return process.memoryUsage().heapUsed;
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

// Keeps V8 from holding hundreds of MB of garbage. On a large machine, it lets the young generation grow to 128 MB, and
// the old one to four times its live data. Five reloads of 100,000 plans took 448 MB instead of about 300.

import { PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";

/** Both halves together. Node 22 has this bound by itself. */
const MAX_YOUNG_BYTES = 32 * 2 ** 20;
/** A service without many overrides or keys stays below this, and keeps the default. */
const LARGE_OLD_BYTES = 48 * 2 ** 20;

/**
 * V8 reads --max-semi-space-size only at its start, but these flags at each collection. They are set only when needed,
 * because the compile cache is valid for one set of flags.
 * @param nodeOptions those of the process. If they set one of these sizes, nothing is changed.
 */
export function boundHeap(nodeOptions: string): void {
  if (/semi.space|heap.growing/.test(nodeOptions)) return;
  let isFull = false;
  let isLarge = false;
  new PerformanceObserver(() => {
    const spaces = getHeapSpaceStatistics();
    const sizeOf = (name: string) =>
      spaces.find((space) => space.space_name === name)?.space_size ?? 0;
    // Its size doubles in each step, and shrinks when the service is idle.
    if (isFull !== sizeOf("new_space") > MAX_YOUNG_BYTES / 2) {
      isFull = !isFull;
      setFlagsFromString(`--semi-space-growth-factor=${isFull ? 1 : 2}`);
    }
    if (isLarge || sizeOf("old_space") < LARGE_OLD_BYTES) return;
    isLarge = true;
    setFlagsFromString("--heap-growing-percent=15");
  }).observe({ type: "gc" });
}

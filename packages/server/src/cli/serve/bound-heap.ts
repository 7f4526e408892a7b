// Tunes V8's garbage collector for a service. Its defaults fail in three ways:
//
// - Each gRPC call leaves a stream of node:http2, which survives the young generation. The larger that generation is,
//   the longer its collection pauses the service: the p99 was 10 ms instead of 2.4.
// - Those streams then fill the old generation. If it is small, full collections follow each other closely.
// - If it is large, V8 lets it grow to four times its live data. Five reloads of 100,000 plans took 448 MB, not 300.
//
// V8 reads --max-semi-space-size only at its start. The two flags that are set here are read at each collection.

import { PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, type HeapSpaceInfo, setFlagsFromString } from "node:v8";

/** Both halves together, as with --max-semi-space-size=4. */
const MAX_YOUNG_BYTES = 8 * 2 ** 20;
/** After a full collection, the old generation may grow by this much before the next one, within the bounds below. */
const OLD_GROWTH_BYTES = 64 * 2 ** 20;
const MIN_OLD_GROWTH_PERCENT = 15;
const MAX_OLD_GROWTH_PERCENT = 300;

export interface HeapBounds {
  /** Call it when the service has started. Until then, the flags change only if the heap exceeds its bound. */
  apply(): void;
}

/** @param nodeOptions those of the process. If they set one of these sizes, nothing is changed. */
export function boundHeap(nodeOptions: string): HeapBounds {
  const isTunedByUser = /semi.space|heap.growing/.test(nodeOptions);
  let currentFlags: string | undefined;

  function apply(): void {
    const flags = chooseFlags();
    if (isTunedByUser || flags === currentFlags) return;

    currentFlags = flags;
    setFlagsFromString(flags);
  }

  // Compiled code is cached for one set of flags, so an early change would slow the start by a sixth.
  new PerformanceObserver(() => {
    if (currentFlags !== undefined || measureYoungBytes() > MAX_YOUNG_BYTES) apply();
  }).observe({ type: "gc" });

  return { apply };
}

function chooseFlags(): string {
  // The young generation doubles in each step, and shrinks when the service is idle.
  const youngFactor = measureYoungBytes() > MAX_YOUNG_BYTES / 2 ? 1 : 2;

  const percent = Math.round((100 * OLD_GROWTH_BYTES) / findSpace("old_space").space_size);
  const oldPercent = Math.min(Math.max(percent, MIN_OLD_GROWTH_PERCENT), MAX_OLD_GROWTH_PERCENT);
  return `--semi-space-growth-factor=${youngFactor} --heap-growing-percent=${oldPercent}`;
}

/** The capacity of both halves. `space_size` has only the pages that are in use, so it lags behind. */
function measureYoungBytes(): number {
  const { space_used_size, space_available_size } = findSpace("new_space");
  return 2 * (space_used_size + space_available_size);
}

function findSpace(name: "new_space" | "old_space"): HeapSpaceInfo {
  return getHeapSpaceStatistics().find((space) => space.space_name === name)!;
}

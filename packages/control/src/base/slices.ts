// Runs long calculations in slices, so that they do not delay requests. A calculation is a generator. After a few
// milliseconds it pauses for a tick, one turn of the event loop, in which the waiting requests are answered.

import { nextTick, type Timers } from "./timers.ts";

/** A long calculation that yields wherever it may pause. */
export type Steps<Result = void> = Generator<undefined, Result, undefined>;

export type TickTimers = Pick<Timers, "now" | "afterTick">;

/** How long a calculation runs before it pauses, plus its current step. Slices are longer if ticks are long. */
const SLICE_MS = 2;
/** All calculations together may run for this fraction of the previous tick's duration. */
const TICK_SHARE = 1 / 4;
/** The number of paused calculations. They split TICK_SHARE equally. */
let pausedCalculations = 0;

/**
 * Returns a function that pauses for one tick, and resolves to the milliseconds that the caller may then run. Under
 * overload a tick takes hundreds of milliseconds, so slices of a fixed length would make little progress.
 */
export function createPause(timers: TickTimers): () => Promise<number> {
  let recentMs: [number, number, number] = [0, 0, 0];
  return async () => {
    const startMs = timers.now();
    pausedCalculations += 1;
    await nextTick(timers);
    const shareMs = (TICK_SHARE * (timers.now() - startMs)) / pausedCalculations;
    pausedCalculations -= 1;

    // Use the median of three, because a single long tick does not mean overload.
    const [, older, old] = recentMs;
    recentMs = [older, old, shareMs];
    return median(...recentMs);
  };
}

function median(a: number, b: number, c: number): number {
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
}

/** Returns a function to call after each step of a calculation. If it returns a promise, wait for that. */
export function createSlicer(timers: TickTimers): () => Promise<void> | undefined {
  const pause = createPause(timers);
  let endMs = timers.now() + SLICE_MS;
  const startSlice = (shareMs: number) => {
    endMs = timers.now() + Math.max(SLICE_MS, shareMs);
  };
  return () => (timers.now() < endMs ? undefined : pause().then(startSlice));
}

/** Runs a calculation, and lets the event loop answer requests every few milliseconds. */
export async function inSlices<Result>(steps: Steps<Result>, timers: TickTimers): Promise<Result> {
  const pauseIfDue = createSlicer(timers);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    const paused = pauseIfDue();
    if (paused !== undefined) await paused;
  }
}

/** Runs a calculation, or the rest of it, without a pause. */
export function atOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Like map(), with a step for each item. */
export function* mapSteps<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result,
): Steps<Result[]> {
  const results: Result[] = [];
  for (const item of items) {
    results.push(map(item));
    yield;
  }
  return results;
}

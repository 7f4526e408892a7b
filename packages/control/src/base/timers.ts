// The timers and the clock of the service. Tests replace them with manual ones.
// The second half runs long calculations in slices, so that they do not delay requests.

export interface Timers {
  /** Returns a monotonic time in milliseconds, with fractions. */
  now(): number;
  /** Returns the time of day `agoMs` ago, for people, in UTC and ISO 8601: "2027-01-31T12:00:00.000Z". */
  timestamp(agoMs?: number): string;
  /** Runs `work` once after `ms`. Returns a function that cancels it. */
  after(ms: number, work: () => void): () => void;
  /**
   * Runs `work` every `ms`, but does not keep the process alive. Returns a function that stops it. With `isAligned`, it
   * runs whenever the wall clock passes a multiple of `ms`, so the first run may come sooner.
   */
  every(ms: number, work: () => void, options?: { readonly isAligned: boolean }): () => void;
  /** Runs `work` once, after the event loop has handled all input that has already arrived. */
  afterTick(work: () => void): void;
}

/** The platform's timers. */
export const systemTimers: Timers = {
  now: () => performance.now(),
  timestamp: (agoMs = 0) => new Date(Date.now() - agoMs).toISOString(),
  after(ms, work) {
    const timer = setTimeout(work, ms);
    return () => clearTimeout(timer);
  },
  every(ms, work, options) {
    if (options?.isAligned) return everyAligned(ms, work);
    const timer = setInterval(work, ms).unref();
    return () => clearInterval(timer);
  },
  afterTick(work) {
    setImmediate(work);
  },
};

function everyAligned(ms: number, work: () => void): () => void {
  let timer: NodeJS.Timeout;

  function schedule(nowMs: number): void {
    timer = setTimeout(() => fire(nowMs), ms - (nowMs % ms)).unref();
  }

  function fire(scheduledAtMs: number): void {
    const firedMs = Date.now();
    schedule(firedMs);
    // A timer may fire a moment before the wall clock reaches the multiple. The next one then does the work.
    const hasPassedMultiple = Math.floor(firedMs / ms) !== Math.floor(scheduledAtMs / ms);
    if (hasPassedMultiple) work();
  }

  schedule(Date.now());
  return () => clearTimeout(timer);
}

/** For a timeout that must not keep the process alive. */
export const backgroundTimers: Pick<Timers, "after"> = {
  after(ms, work) {
    const timer = setTimeout(work, ms).unref();
    return () => clearTimeout(timer);
  },
};

/** Resolves to true when `work` is done, or to false after `ms`. */
export function within(
  ms: number,
  timers: Pick<Timers, "after">,
  work: Promise<unknown>,
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const cancel = timers.after(ms, () => resolve(false));
    work.then(() => resolve(true), reject).finally(cancel);
  });
}

export function sleep(ms: number, timers: Pick<Timers, "after">): Promise<void> {
  return new Promise((resolve) => timers.after(ms, resolve));
}

export function nextTick(timers: Pick<Timers, "afterTick">): Promise<void> {
  return new Promise((resolve) => timers.afterTick(resolve));
}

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

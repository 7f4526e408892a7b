// The timers and the clock of the service. Tests replace them with manual ones.

export interface Timers {
  /** Returns a monotonic time in milliseconds, with fractions. */
  now(): number;
  /** Returns the time of day `agoMs` ago, for people, in UTC and ISO 8601: "2027-01-31T12:00:00.000Z". */
  timestamp(agoMs?: number): string;
  /** Runs `work` once after `ms`. Returns a function that cancels it. */
  after(ms: number, work: () => void): () => void;
  /** Runs `work` every `ms`, but does not keep the process alive. Returns a function that stops it. */
  every(ms: number, work: () => void): () => void;
  /** Runs `work` once, after the event loop has handled all input that has already arrived. */
  afterTurn(work: () => void): void;
}

/** The platform's timers. */
export const systemTimers: Timers = {
  now: () => performance.now(),
  timestamp: (agoMs = 0) => new Date(Date.now() - agoMs).toISOString(),
  after(ms, work) {
    const timer = setTimeout(work, ms);
    return () => clearTimeout(timer);
  },
  every(ms, work) {
    const timer = setInterval(work, ms).unref();
    return () => clearInterval(timer);
  },
  afterTurn(work) {
    setImmediate(work);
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

export function nextTurn(timers: Pick<Timers, "afterTurn">): Promise<void> {
  return new Promise((resolve) => timers.afterTurn(resolve));
}

/** Runs a calculation step by step, with a pause after each, and returns its result. */
export async function lastOf<T>(
  steps: Iterable<T>,
  timers: Pick<Timers, "afterTurn">,
): Promise<T | undefined> {
  let last: T | undefined;
  for (const step of steps) {
    last = step;
    await nextTurn(timers);
  }
  return last;
}

/** A long calculation that yields wherever it may pause. */
export type Steps<Result = void> = Generator<undefined, Result, undefined>;

/** The longest time for which a calculation delays requests, besides one of its steps. */
const SLICE_MS = 2;

/** Runs a calculation, and lets the event loop answer requests every few milliseconds. */
export async function inSlices<Result>(
  steps: Steps<Result>,
  timers: Pick<Timers, "now" | "afterTurn">,
): Promise<Result> {
  for (let endMs = timers.now() + SLICE_MS; ; ) {
    const step = steps.next();
    if (step.done) return step.value;
    if (timers.now() < endMs) continue;
    await nextTurn(timers);
    endMs = timers.now() + SLICE_MS;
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

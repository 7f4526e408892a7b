// The timers and the clock of the service. Tests replace them with manual ones.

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

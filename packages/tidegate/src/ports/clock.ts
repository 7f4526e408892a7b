/** A source of time. Only runtime/ reads the real clock; tests advance one by hand. */
export interface Clock {
  /**
   * Returns the wall-clock time in whole microseconds since the Unix epoch. It jumps if the machine's clock is set.
   * @example
   * const clock: Clock = { now: () => 1_000 * Date.now() };
   */
  now(): number;
  /**
   * Returns whole microseconds since an arbitrary instant, to measure durations. It ignores changes of the wall clock,
   * and never steps back. Default: now() without its steps back.
   * @example
   * const clock: Clock = { now: () => 1_000 * Date.now(), steady: () => Math.round(1_000 * performance.now()) };
   */
  steady?(): number;
}

/** A clock that measures durations, and tells them from changes of the wall clock. */
export interface SteadyClock extends Required<Clock> {
  /** Sum of all changes of the wall clock so far, in microseconds; below 0 if it was set back. Read it after now(). */
  readonly steppedUs: number;
}

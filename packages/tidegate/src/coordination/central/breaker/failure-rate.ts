// Counts the recent results of a server, to decide when its circuit breaker opens: after five failures in a row, or if
// half of the recent calls have failed.

/** This many failures in a row open the circuit. Fewer never do, whatever their share. */
const MIN_FAILURES = 5;
/** With fewer calls, the share of failures would be mostly chance. */
const MIN_CALLS = 20;
const OPENING_SHARE = 0.5;
const BUCKET_US = 5_000_000;

/** A rolling window of two buckets, so it covers the last 5 to 10 seconds. Times are in microseconds. */
export class FailureRate {
  #consecutiveFailures = 0;
  #current = createBucket();
  #previous = createBucket();
  #currentStartedAt = 0;

  get shouldOpen(): boolean {
    return this.#consecutiveFailures >= MIN_FAILURES || this.isAtLeast(OPENING_SHARE);
  }

  /** Whether this share of the recent calls has failed, from 0 to 1. */
  isAtLeast(share: number): boolean {
    const failures = this.#current.failures + this.#previous.failures;
    const calls = failures + this.#current.successes + this.#previous.successes;
    return calls >= MIN_CALLS && failures >= MIN_FAILURES && failures >= share * calls;
  }

  /** Takes the start of the call instead of the present time, which saves reading the clock for each success. */
  recordSuccess(startedAt: number): void {
    // The call may have begun in the previous bucket. Anything earlier means that the clock was set back.
    const ageUs = startedAt - this.#currentStartedAt;
    if (ageUs >= BUCKET_US || ageUs < -BUCKET_US) this.#rotate(ageUs);

    this.#current.successes += 1;
    this.#consecutiveFailures = 0;
  }

  recordFailure(now: number): void {
    const ageUs = now - this.#currentStartedAt;
    if (ageUs >= BUCKET_US || ageUs < 0) this.#rotate(ageUs);

    this.#current.failures += 1;
    this.#consecutiveFailures += 1;
  }

  reset(): void {
    this.#consecutiveFailures = 0;
    this.#current = createBucket();
    this.#previous = createBucket();
  }

  /** Begins a new bucket. After a long pause or a step of the clock, the old counts are no longer recent. */
  #rotate(ageUs: number): void {
    const isAdjacent = ageUs >= 0 && ageUs < 2 * BUCKET_US;
    this.#previous = isAdjacent ? this.#current : createBucket();
    this.#current = createBucket();
    this.#currentStartedAt += isAdjacent ? BUCKET_US : ageUs;
  }
}

function createBucket(): { successes: number; failures: number } {
  return { successes: 0, failures: 0 };
}

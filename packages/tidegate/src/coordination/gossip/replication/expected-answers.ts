// Tracks the answers that a node expects to its gossip requests, and how large and how slow the recent ones were. That
// shows whether another request would only fetch the same counts again, or add to the load of slow peers.

export interface ExpectedAnswersOptions {
  /** The steady clock, in microseconds. */
  readonly steady: () => number;
  /** How long an answer counts as in flight. After that it is probably lost. */
  readonly timeoutMs: number;
  /** If answers are slow, timeouts grow up to this one. An answer that takes longer is forgotten. */
  readonly maxTimeoutMs: number;
}

export const LARGE_ANSWER_BYTES = 4_096;
/** The remembered size of an answer decays by this factor with each later one. */
const SIZE_DECAY = 0.9;

/** A timeout grows to this many times the average answer time. */
const TIMEOUT_IN_ANSWER_TIMES = 3;
/** The weight of the latest answer in that average. */
const LATEST_WEIGHT = 0.25;

export class ExpectedAnswers {
  readonly #options: ExpectedAnswersOptions;
  /** By address, the oldest first. */
  readonly #expectedSince = new Map<string, number>();
  #averageAnswerUs = 0;
  #recentLargestBytes = 0;

  constructor(options: ExpectedAnswersOptions) {
    this.#options = options;
  }

  /** Whether an answer is in flight, and is probably large because recent ones were. */
  get isLargeOneInFlight(): boolean {
    if (this.#recentLargestBytes < LARGE_ANSWER_BYTES) return false;

    const now = this.#options.steady();
    const timeoutUs = 1_000 * this.timeoutMs();
    return [...this.#expectedSince.values()].some((since) => now - since < timeoutUs);
  }

  /** Returns how long to wait for an answer: usually at most `preferredMaxMs`, but longer while answers are slow. */
  timeoutMs(preferredMaxMs = Number.POSITIVE_INFINITY): number {
    const { timeoutMs, maxTimeoutMs } = this.#options;
    const usualMs = Math.min(timeoutMs, preferredMaxMs);
    const slowMs = (TIMEOUT_IN_ANSWER_TIMES * this.#averageAnswerUs) / 1_000;
    return Math.max(usualMs, Math.min(slowMs, maxTimeoutMs));
  }

  expect(address: string): void {
    const { steady, maxTimeoutMs } = this.#options;
    const now = steady();
    // Delete first, so that the entry moves to the end of the map.
    this.#expectedSince.delete(address);
    this.#expectedSince.set(address, now);

    // A late answer still counts for the average time. Remove only those that will probably never come.
    for (const [oldest, since] of this.#expectedSince) {
      if (now - since <= 1_000 * maxTimeoutMs) break;
      this.#expectedSince.delete(oldest);
    }
  }

  /** Records an answer, whether it was expected or not. */
  record(address: string, bytes: number): void {
    this.#recentLargestBytes = Math.max(bytes, SIZE_DECAY * this.#recentLargestBytes);

    const since = this.#expectedSince.get(address);
    if (since === undefined) return;
    this.#expectedSince.delete(address);

    const answerUs = this.#options.steady() - since;
    this.#averageAnswerUs += LATEST_WEIGHT * (answerUs - this.#averageAnswerUs);
  }
}

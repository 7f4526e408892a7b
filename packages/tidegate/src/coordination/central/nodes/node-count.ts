// The number of nodes that have one policy. Each node announces itself to the shared store about once a second, and the
// store answers with the number of nodes that have done so recently.
//
// Limits are divided by this number, so a high count is safer than a low one. It rises at once and falls slowly.

/** The longest time between two announcements. Jitter shortens it by a factor from MIN_JITTER to 1. */
export const ANNOUNCE_MS = 1_000;
export const MIN_JITTER = 0.75;
/** After this silence, the store no longer counts a node. */
export const GONE_MS = 5_000;

/**
 * The count falls after this many lower answers in a row, which span about GONE_MS. After an outage, the store's list
 * is empty, so the first node that announces itself only seems to be alone.
 */
const LOWER_ANSWERS = Math.ceil(GONE_MS / (MIN_JITTER * ANNOUNCE_MS));

/** How long an answer is valid after its request was sent. Other nodes count this one for more than twice as long. */
const FRESH_US = 2_000_000;

/** Times are microseconds of the steady clock. */
export class NodeCount {
  #value: number;
  /** Whether the value is still a guess, because the store has never reported one. */
  #isGuess = true;
  /** The answers in a row that were below the value. */
  #lowerAnswers: number[] = [];
  /** When the store first confirmed this node, since its start or its last rest. */
  #registeredAt: number | undefined;
  /** When the last answered announcement was sent. Nodes that joined later may be missing from its answer. */
  #askedAt = 0;

  constructor(guess: number) {
    this.#value = guess;
  }

  get value(): number {
    return this.#value;
  }

  /**
   * Whether this node has counted the others, and they have counted it. A new node waits until the answers that the
   * others got before it registered have expired.
   *
   * After a gap, one fresh answer is enough. Without a certain count, "hybrid" sends the store every request, and under
   * that load a series of quick answers might never come.
   */
  isCertain(now: number): boolean {
    if (this.#registeredAt === undefined) return false;

    const isCountedByOthers = now - this.#registeredAt >= FRESH_US;
    const answerAgeUs = now - this.#askedAt;
    return isCountedByOthers && answerAgeUs >= 0 && answerAgeUs < FRESH_US;
  }

  /** Assumes at least this many nodes, unless the store has reported their number. */
  expect(nodes: number): void {
    if (this.#isGuess) this.#value = Math.max(this.#value, nodes);
  }

  /** Records the store's answer to an announcement that was sent at `askedAt`. */
  update(nodes: number, askedAt: number, now: number): void {
    this.#registeredAt ??= now;
    this.#askedAt = askedAt;

    // A valid answer includes at least this node.
    if (Number.isNaN(nodes) || nodes < 1) return;
    this.#isGuess = false;

    if (nodes < this.#value) {
      this.#lowerAnswers.push(nodes);
      if (this.#lowerAnswers.length < LOWER_ANSWERS) return;
    }
    this.#value = Math.max(nodes, ...this.#lowerAnswers);
    this.#lowerAnswers = [];
  }

  /** Records an announcement without an answer. It ends a series of lower answers. */
  interrupt(): void {
    this.#lowerAnswers = [];
  }

  /** Call it when an idle node announces itself again. The others have stopped counting it, so it is like a new one. */
  resume(): void {
    this.#registeredAt = undefined;
    this.#lowerAnswers = [];
  }
}

// The number of nodes that have one policy, from the answers to this node's announcements.

/** Longest time between announcements, and the silence after which a node is no longer counted. */
export const ANNOUNCE_MS = 1_000;
export const GONE_MS = 5_000;

/**
 * Consecutive lower answers before the count falls. They span about GONE_MS: after an outage the store's list is empty,
 * so the first node to announce itself only seems to be alone.
 */
const LOWER_ANSWERS = Math.ceil(GONE_MS / (0.75 * ANNOUNCE_MS));

/** How long an answer is valid after its request was sent. Other nodes count this one for more than twice as long. */
const FRESH_US = 2_000_000;

export class NodeCount {
  value: number;
  /** Consecutive answers below `value`. */
  #lower: number[] = [];
  /** When the store first confirmed this node, since its start or its last rest. */
  #registeredAt: number | undefined;
  /** When the last answered announcement was sent. Nodes that joined later may be missing from its answer. */
  #askedAt = 0;
  #hasAnswer = false;

  constructor(value: number) {
    this.value = value;
  }

  /** Assumes at least this many nodes, unless the store has reported their number. */
  expect(nodes: number): void {
    if (!this.#hasAnswer) this.value = Math.max(this.value, nodes);
  }

  /**
   * Whether this node has counted the others, and they have counted it. A new node waits until the answers that the
   * others got before it registered have expired.
   *
   * After a gap, one fresh answer is enough. Without credit the store gets every request, and under that load a series
   * of quick answers might never come.
   */
  isCertain(now: number): boolean {
    if (this.#registeredAt === undefined) return false;

    const isCountedByOthers = now - this.#registeredAt >= FRESH_US;
    const answerAgeUs = now - this.#askedAt;
    return isCountedByOthers && answerAgeUs >= 0 && answerAgeUs < FRESH_US;
  }

  /** Records a gap in the announcements. `value` stays as it is. */
  interrupt(): void {
    this.#lower = [];
  }

  /** Records the store's answer. A higher count applies at once, and a lower one only if it lasts. */
  update(answer: number, askedAt: number, now: number): void {
    this.#registeredAt ??= now;
    this.#askedAt = askedAt;

    if (Number.isNaN(answer) || answer < 1) return;
    this.#hasAnswer = true;

    if (answer < this.value) {
      this.#lower.push(answer);
      if (this.#lower.length < LOWER_ANSWERS) return;
    }
    this.value = Math.max(answer, ...this.#lower);
    this.#lower = [];
  }

  /** The others stop counting a node that rests, so it must register like a new one. */
  resume(): void {
    this.#registeredAt = undefined;
    this.#lower = [];
  }
}

// The number of nodes that have one policy, from the answers to this node's announcements.

/** Longest time between announcements, and the silence after which a node is no longer counted. */
export const ANNOUNCE_MS = 1_000;
export const GONE_MS = 5_000;
/**
 * Consecutive lower answers before the count falls. They span about GONE_MS: after an outage the store's list is empty,
 * so the first node to announce itself only seems to be alone.
 */
const LOWER_ANSWERS = Math.ceil(GONE_MS / (0.75 * ANNOUNCE_MS));

/** Consecutive answers after which the count is certain: by then all nodes have announced themselves. */
const CERTAIN_ANSWERS = 4;
/** How long an answer is valid after its request was sent. Other nodes count this one for more than twice as long. */
const FRESH_US = 2_000_000;

export class NodeCount {
  value: number;
  /** Consecutive answers below `value`. */
  #lower: number[] = [];
  /** Consecutive announcements that were answered. */
  #answered = 0;
  /** When the last of them was sent. Nodes that joined later may be missing from its answer. */
  #askedAt = 0;
  #hasAnswer = false;

  constructor(value: number) {
    this.value = value;
  }

  /** Assumes at least this many nodes, unless the store has reported their number. */
  expect(nodes: number): void {
    if (!this.#hasAnswer) this.value = Math.max(this.value, nodes);
  }

  /** False if some nodes may not have counted each other yet. */
  isCertain(now: number): boolean {
    return this.#answered >= CERTAIN_ANSWERS && this.#isFresh(now);
  }

  #isFresh(now: number): boolean {
    const age = now - this.#askedAt;
    return age >= 0 && age < FRESH_US;
  }

  /** Records a gap in the announcements. `value` stays as it is. */
  interrupt(): void {
    this.#lower = [];
    this.#answered = 0;
  }

  update(answer: number, askedAt: number, now: number): void {
    this.#answered = this.#isFresh(now) ? this.#answered + 1 : 1;
    this.#askedAt = askedAt;
    // Also rejects NaN.
    if (!(answer >= 1)) return;
    this.#hasAnswer = true;
    if (answer < this.value && this.#lower.push(answer) < LOWER_ANSWERS) return;
    this.value = Math.max(answer, ...this.#lower);
    this.#lower = [];
  }

  /** After a rest, earlier lower answers are out of date. */
  resume(): void {
    this.#lower = [];
  }
}

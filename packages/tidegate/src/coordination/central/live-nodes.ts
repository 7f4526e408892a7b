// Counts the nodes that share the store. Each limiter announces itself about once a second. While the store is
// unavailable, the last count stays in use.

import type { Random } from "../../ports/random.ts";
import type { RemoteStore } from "../../ports/shared-store.ts";
import { BACKGROUND } from "../../ports/timer.ts";
import { type TimedCall, type Timing, withinTimeout } from "./timeout.ts";

/** Longest time between announcements, and the silence after which a node is no longer counted. */
const ANNOUNCE_MS = 1_000;
const GONE_MS = 5_000;
/** Timeout of an announcement. A client that the application provides may queue it for long, or lose its answer. */
const ANSWER_MS = 30_000;
/**
 * Consecutive lower answers before the count falls. They span about GONE_MS: after an outage the store's list is empty,
 * so the first node to announce itself only seems to be alone.
 */
const LOWER_ANSWERS = Math.ceil(GONE_MS / (0.75 * ANNOUNCE_MS));

/** Consecutive answers after which the count is certain: by then all nodes have announced themselves. */
const CERTAIN_ANSWERS = 4;
/** How long an answer is valid after its request was sent. Other nodes count this one for more than twice as long. */
const FRESH_US = 2_000_000;

/** Announcements after the last call, if the store has `restsWhenIdle`. */
const IDLE_ANNOUNCEMENTS = 6;

export interface LiveNodesOptions extends Timing {
  readonly store: RemoteStore;
  /** Unique ID of this limiter. */
  readonly id: string;
  /** Number of nodes to assume until the store has reported it. */
  readonly expectedNodes: number;
  readonly onlyWatches?: boolean | undefined;
  readonly random: Random;
  /** Whether the store is unavailable. Announcements are then skipped. */
  readonly isDown: () => boolean;
}

export class LiveNodes {
  /** Number of nodes, from the last announcements that were answered. */
  count: number;
  /** Consecutive answers below `count`. */
  #lower: number[] = [];
  /** Consecutive announcements that were answered. */
  #answered = 0;
  /** When the last of them was sent. Nodes that joined later may be missing from its answer. */
  #askedAt = 0;
  readonly #options: LiveNodesOptions;
  #cancelNext: (() => void) | undefined;
  #announcement: TimedCall<number> | undefined;
  #started = false;
  #stopped = false;
  /** Announcements since the last call. */
  #sinceCall = 0;
  #isResting = false;

  constructor(options: LiveNodesOptions) {
    this.#options = options;
    this.count = options.expectedNodes;
  }

  /** Returns the count; undefined if some nodes may not have counted each other yet. */
  certainAt(now: number): number | undefined {
    return this.#answered >= CERTAIN_ANSWERS && this.#isFresh(now) ? this.count : undefined;
  }

  #isFresh(now: number): boolean {
    const age = now - this.#askedAt;
    return age >= 0 && age < FRESH_US;
  }

  /** Starts the announcements, unless this node cannot or must not be counted. */
  start(): void {
    const { store, onlyWatches } = this.#options;
    if (this.#started || onlyWatches || store.isServerless) return;
    this.#started = true;
    void this.#announce();
  }

  /** Call it with each call of the limiter. A node that has rested joins like a new one, but with its last count. */
  wake(): void {
    this.#sinceCall = 0;
    if (!this.#isResting || this.#stopped) return;
    this.#isResting = false;
    this.#lower = [];
    void this.#announce();
  }

  /** Announces that this node leaves, without waiting for an answer. */
  stop(): void {
    this.#stopped = true;
    this.#cancelNext?.();
    this.#announcement?.end(new Error("the limiter was closed"));
    if (!this.#started || this.#isResting || this.#options.isDown()) return;
    const { store, id } = this.#options;
    // If this fails, the other nodes stop counting this one after GONE_MS.
    store.announce(id, 0).catch(() => undefined);
  }

  async #announce(): Promise<void> {
    const { store, id, timer, random, clock, isDown } = this.#options;
    if (!isDown()) {
      const askedAt = clock.now();
      try {
        const announce = () => store.announce(id, GONE_MS);
        this.#announcement = withinTimeout(ANSWER_MS, this.#options, announce);
        this.#update(await this.#announcement.answer);
        if (!this.#isFresh(clock.now())) this.#answered = 0;
        this.#answered += 1;
        this.#askedAt = askedAt;
      } catch {
        // `count` stays as it is.
        this.#lower = [];
        this.#answered = 0;
      }
    } else {
      this.#lower = [];
      this.#answered = 0;
    }
    this.#sinceCall += 1;
    this.#isResting = store.restsWhenIdle && this.#sinceCall >= IDLE_ANNOUNCEMENTS;
    if (this.#stopped || this.#isResting) return;
    const delayMs = Math.ceil(ANNOUNCE_MS * (0.75 + 0.25 * random.next()));
    this.#cancelNext = timer.after(delayMs, () => void this.#announce(), BACKGROUND);
  }

  #update(answer: number): void {
    // Also rejects NaN.
    if (!(answer >= 1)) return;
    if (answer < this.count && this.#lower.push(answer) < LOWER_ANSWERS) return;
    this.count = Math.max(answer, ...this.#lower);
    this.#lower = [];
  }
}

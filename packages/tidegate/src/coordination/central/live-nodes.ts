// Counts the nodes that share the store. Each announces itself about once a second. While the store is
// unavailable, the last count stays in use.

import type { Random } from "../../ports/random.ts";
import type { RemoteStore } from "../../ports/shared-store.ts";
import type { StoreContext } from "../../ports/store.ts";
import { BACKGROUND } from "../../ports/timer.ts";
import { createSystemId } from "../../runtime/system.ts";
import { processId } from "./process-node.ts";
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
  /** Called only for an announcement, because a Worker has no random numbers while it loads. */
  readonly createId: () => string;
  /** Number of nodes to assume until the store has reported it. */
  readonly expectedNodes: number;
  readonly random: Random;
}

/** Whether a limiter finds the store unavailable. Announcements are then skipped. */
type IsDown = () => boolean;

const ofProcess = new WeakMap<RemoteStore, LiveNodes>();

/** Returns the count for a limiter. Those of one node share it, and so the announcements, on each connection. */
export function liveNodesOf(context: StoreContext & { readonly store: RemoteStore }): LiveNodes {
  const { store, nodeName, timer, scheduler, random, expectedNodes } = context;
  const clock = { now: context.clock.steady.bind(context.clock) };
  const options = { store, timer, scheduler, random, expectedNodes, clock };
  if (nodeName === undefined || store.isServerless)
    return new LiveNodes({ ...options, createId: createSystemId });
  if (!ofProcess.has(store))
    ofProcess.set(store, new LiveNodes({ ...options, createId: processId }));
  return ofProcess.get(store)!;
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
  #id = "";
  #limiters = 0;
  #hasAnswer = false;
  /** Of the limiter that has made the last call. */
  #isDown: IsDown | undefined;
  /** Announcements since the last call. */
  #sinceCall = 0;
  #isResting = true;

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

  /** Adds a limiter. The first one starts the announcements. */
  join(expectedNodes: number, isDown: IsDown): void {
    if (!this.#hasAnswer) this.count = Math.max(this.count, expectedNodes);
    this.#id ||= this.#options.createId();
    this.#limiters += 1;
    this.wake(isDown);
  }

  /** Call it with each call of a limiter. A node that has rested joins like a new one, but with its last count. */
  wake(isDown: IsDown): void {
    this.#isDown = isDown;
    this.#sinceCall = 0;
    if (!this.#isResting || this.#limiters === 0) return;
    this.#isResting = false;
    this.#lower = [];
    void this.#announce();
  }

  /** Removes a limiter. After the last one, announces that this node leaves, without waiting for an answer. */
  leave(isDown: IsDown): void {
    this.#limiters -= 1;
    if (this.#limiters > 0 || this.#isResting) return;
    this.#isResting = true;
    this.#answered = 0;
    this.#cancelNext?.();
    this.#announcement?.end(new Error("the limiter was closed"));
    this.#announcement = undefined;
    // If this fails, the other nodes stop counting this one after GONE_MS.
    if (!isDown()) this.#options.store.announce(this.#id, 0).catch(() => undefined);
  }

  async #announce(): Promise<void> {
    const { store, timer, random, clock } = this.#options;
    const askedAt = clock.now();
    const announce = () => store.announce(this.#id, GONE_MS);
    const call = this.#isDown?.() ? undefined : withinTimeout(ANSWER_MS, this.#options, announce);
    this.#announcement = call;
    const answer = call && (await call.answer.catch(() => undefined));
    // The node has left meanwhile.
    if (this.#announcement !== call) return;
    if (answer === undefined) {
      // `count` stays as it is.
      this.#lower = [];
      this.#answered = 0;
    } else {
      this.#update(answer);
      this.#answered = this.#isFresh(clock.now()) ? this.#answered + 1 : 1;
      this.#askedAt = askedAt;
    }
    this.#sinceCall += 1;
    this.#isResting = store.restsWhenIdle && this.#sinceCall >= IDLE_ANNOUNCEMENTS;
    if (this.#isResting) return;
    const delayMs = Math.ceil(ANNOUNCE_MS * (0.75 + 0.25 * random.next()));
    this.#cancelNext = timer.after(delayMs, () => void this.#announce(), BACKGROUND);
  }

  #update(answer: number): void {
    // Also rejects NaN.
    if (!(answer >= 1)) return;
    this.#hasAnswer = true;
    if (answer < this.count && this.#lower.push(answer) < LOWER_ANSWERS) return;
    this.count = Math.max(answer, ...this.#lower);
    this.#lower = [];
  }
}

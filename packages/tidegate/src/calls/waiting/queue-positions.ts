// Turns across processes: when the head of a queue asks the limiter again, and for how long the store keeps its
// position meanwhile. See docs/design/waiting.md.

import type { Decision } from "../../decisions/decision.ts";
import { MAX_WAIT_MS } from "../../options/duration.ts";
import { countedKey } from "../../policy/counted-key.ts";
import {
  type CheckRequest,
  HEAD_START_MS,
  LATE_MS,
  MAX_KEEP_MS,
  validateId,
  type WaiterHint,
} from "../../policy/request.ts";
import type { Random } from "../../ports/random.ts";
import type { Group, TakeWaiter } from "../../ports/store.ts";
import { createSystemId } from "../../runtime/system.ts";
import { unitsNeededBy } from "./queue-name.ts";
import type { Waiter, WaitQueues } from "./wait-queues.ts";

/** The pauses for units that may come back at any time, as permits do. */
const MIN_POLL_MS = 3;
const FIRST_POLL_MS = 20;
/** If a large request dies, smaller ones yield to it for one pause at most. */
const LARGE_PAUSE_MS = 1_000;

/** Shared by the positions of one limiter's waiters. */
export class QueuePositions {
  /** By the name of a queue: the reservations with permits. */
  readonly running = new Map<string, number>();
  #id: string | undefined;

  /** Names this limiter in the stores. Created on first use, as a Worker has no random numbers while it starts. */
  get id(): string {
    this.#id ??= createSystemId();
    return this.#id;
  }

  /** Counts a reservation with permits as running in these queues, or with -1 as ended. */
  count(names: readonly string[], step: number): void {
    for (const name of names) {
      const count = (this.running.get(name) ?? 0) + step;
      if (count > 0) this.running.set(name, count);
      else this.running.delete(name);
    }
  }
}

/**
 * Sets how long the store keeps this waiter's position at each key. The numbers may come from a caller of the service,
 * so they are bounded here.
 */
export function reserveQueuePositions(
  requests: readonly { readonly request: CheckRequest; readonly parts: Group }[],
  hint: WaiterHint,
): TakeWaiter {
  const { id, waitedMs, keepMs, deniedMs = 0, waitsFor = "" } = hint;
  validateId(id);
  const toUs = (ms = 0, maxMs: number) => Math.round(1_000 * Math.min(Math.max(ms, 0), maxMs));
  for (const [index, { parts }] of requests.entries()) {
    // A job that waits for images must not hold up those that need only tokens.
    const awaited = parts.find(({ policy }) => policy.limitNames.includes(waitsFor));
    for (const part of parts.filter(({ cost, policy }) => cost > 0 && !policy.shadow))
      part.keepUs ||= part === (awaited ?? part) ? toUs(keepMs[index], MAX_KEEP_MS) : 0;
  }
  // Jobs with other units stand in another queue of their limiter, so the store must keep their order.
  const units = new Set(requests.flatMap(({ request }) => unitsNeededBy(request)));
  const queueId = countedKey([id, ...units].join(" "));
  const headStartUs = deniedMs < HEAD_START_MS ? 1_000 * HEAD_START_MS : 0;
  return { id: queueId, waitedUs: toUs(waitedMs, MAX_WAIT_MS), headStartUs };
}

/**
 * Returns the least pause of a waiter behind an older one. It is short beside its wait, so that the order stays fair,
 * and beside a fast pace. It is random, because waiters that rest in step would leave permits idle.
 */
export function restMsOf(
  { waitedMs }: WaiterHint,
  { retryAfterMs }: Decision,
  random: Random,
): number {
  const maxMs = Math.min(Math.max(waitedMs, 0) / 6, 20 * (retryAfterMs ?? 0), LARGE_PAUSE_MS);
  return Math.floor((maxMs * (1 + random.next())) / 2);
}

/** The position of one waiter, and its pauses. All times are in milliseconds. */
export class WaiterPosition {
  readonly #waiter: Waiter;
  readonly #positions: QueuePositions;
  /** How long the waiter expects to pause if it is denied now. */
  #keepMs = MIN_POLL_MS;
  /** Also bounded because a reset or a raised limit may end the wait early. */
  readonly #maxMs: number;

  constructor(waiter: Waiter, positions: QueuePositions) {
    this.#waiter = waiter;
    this.#positions = positions;
    const isLarge = waiter.requests.length > 1 || (waiter.requests[0]!.cost ?? 1) !== 1;
    this.#maxMs = isLarge ? LARGE_PAUSE_MS : MAX_KEEP_MS;
  }

  /** Adds the id, and by request the time for which the store keeps the position at that key. */
  complete(hint: WaiterHint, leftMs: number, queues: WaitQueues): WaiterHint {
    const { names, queue, arrival, waitedMs } = this.#waiter;
    // Before its first denial, a list does not know which key it waits for.
    const isKept = hint.deniedMs !== undefined || names.length === 1;
    const ms = isKept ? Math.max(Math.min(this.#keepMs, leftMs), 0) : 0;
    const keepMs = names.map((name) => {
      if (name === queue?.name) return ms;
      const hasPosition = queues.first(name)?.arrival === arrival;
      return hasPosition ? Math.min(ms, waitedMs?.get(name) ?? 0) : 0;
    });
    return { ...hint, id: this.#positions.id, keepMs };
  }

  /** Returns the pause after a denial for lack of units. */
  sleep(denial: Decision, hint: WaiterHint): number {
    return denial.onlyHeld ? this.#pollHeld(denial, hint) : this.#sleepExactly(denial);
  }

  /** Returns the pause for a wait that is exact. If it is longer than expected, the position must be renewed early. */
  #sleepExactly({ retryAfterMs }: Decision): number {
    const pauseMs = Math.min(retryAfterMs!, this.#maxMs, this.#keepMs + 0.8 * LATE_MS);
    this.#keepMs = Math.min(Math.max(retryAfterMs! - pauseMs, MIN_POLL_MS), this.#maxMs);
    return pauseMs;
  }

  /**
   * Returns the pause for units that are held. It grows with the wait: each running job holds its units, but most give
   * none back, and units that lie idle for a moment are not lost.
   */
  #pollHeld({ retryAfterMs }: Decision, { deniedMs = 0 }: WaiterHint): number {
    this.#keepMs = Math.min(FIRST_POLL_MS + deniedMs / 4, retryAfterMs!, LARGE_PAUSE_MS);
    return this.#keepMs;
  }

  /**
   * Returns the pause for a permit. Once others yield to the waiter, a free permit is idle until it asks. So the pause
   * then grows slowly: 10 ms after 0.4 s, 100 ms after 40 s.
   * @param name of the queue whose key has denied it.
   */
  poll(
    { retryAfterMs, limit }: Decision,
    { waitedMs, deniedMs = 0 }: WaiterHint,
    name: string,
  ): number {
    // If this limiter holds all permits, each release ends the pause.
    const isWoken = (this.#positions.running.get(name) ?? 0) >= limit;
    const aheadMs = Math.min(deniedMs, waitedMs - HEAD_START_MS);
    // A longer pause must end when the others begin to yield.
    const dueMs = aheadMs < 0 ? Math.min(-aheadMs, FIRST_POLL_MS) : Math.sqrt(aheadMs) / 2;
    const pauseMs = isWoken ? deniedMs + FIRST_POLL_MS : Math.max(dueMs, MIN_POLL_MS);
    this.#keepMs = Math.min(pauseMs, retryAfterMs!, LARGE_PAUSE_MS);
    return this.#keepMs;
  }
}

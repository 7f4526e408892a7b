// Batches lease requests. Sends at once after a quiet time, else collects the keys of up to 5 ms in one batch.

import type { Timing } from "../central/timeout.ts";
import type { Lease } from "./lease.ts";
import { shortestSpanUs } from "./lease-pace.ts";

/** Longest wait for a batch, in milliseconds. A busy node sends 200 to 250 batches a second. */
const GAP_MS = 5;
/** Share of its timeout that a check may wait for its batch, if that is less than GAP_MS. */
const GAP_SHARE = 0.25;
/** The same, as a share of the limits' shortest span. Batching turns steady requests into a burst, which must fit. */
const GAP_OF_SPAN = 0.0125;

export interface LeaseRequestsOptions extends Timing {
  /** Sends a request for each lease, all in one tick of the event loop. */
  readonly send: (leases: readonly Lease[]) => void;
}

export class LeaseRequests {
  readonly #options: LeaseRequestsOptions;
  #waiting: Lease[] = [];
  /** When the next batch is due, on this node's clock. Undefined if it is empty. */
  #dueAt: number | undefined;
  #cancel: (() => void) | undefined;
  #sentAt = Number.NEGATIVE_INFINITY;

  constructor(options: LeaseRequestsOptions) {
    this.#options = options;
  }

  /** Number of leases in the next batch. */
  get size(): number {
    return this.#waiting.length;
  }

  /**
   * Adds a lease to the next batch.
   * @param timeoutMs timeout of the check that waits for the answer; omitted if none does.
   */
  add(lease: Lease, timeoutMs = Number.POSITIVE_INFINITY): void {
    this.#waiting.push(lease);
    this.hurry(lease, timeoutMs);
  }

  /** Sends the next batch early enough for a check with this timeout. */
  hurry({ policy }: Lease, timeoutMs: number): void {
    if (this.#waiting.length === 0) return;
    const now = this.#options.clock.now();
    const age = now - this.#sentAt;
    const spanMs = shortestSpanUs(policy) / 1_000;
    const gapUs = Math.floor(Math.min(GAP_MS, timeoutMs * GAP_SHARE, spanMs * GAP_OF_SPAN)) * 1_000;
    const leftUs = age >= 0 ? Math.max(gapUs - age, 0) : 0;
    if (this.#dueAt !== undefined && this.#dueAt <= now + leftUs) return;
    this.#cancel?.();
    this.#dueAt = now + leftUs;
    this.#cancel = this.#after(leftUs);
  }

  #after(leftUs: number): () => void {
    const { timer, scheduler } = this.#options;
    let isOff = false;
    // At the end of the tick: its later checks would otherwise just miss this batch, and wait longest for the next.
    const flushSoon = () =>
      scheduler.afterTick(() => {
        if (!isOff) this.flush();
      });
    // Rounded down, because timers count whole milliseconds and fire late.
    const cancel = leftUs >= 1_000 ? timer.after(Math.floor(leftUs / 1_000), flushSoon) : undefined;
    if (cancel === undefined) flushSoon();
    return () => {
      isOff = true;
      cancel?.();
    };
  }

  /** Sends the next batch now. */
  flush(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#dueAt = undefined;
    const leases = this.#waiting;
    if (leases.length === 0) return;
    this.#waiting = [];
    this.#sentAt = this.#options.clock.now();
    this.#options.send(leases);
  }
}

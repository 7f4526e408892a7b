// Decides when an open circuit breaker next probes its server: exponential backoff with jitter, from 100 to 500 ms.
// The delay can be longer in two cases: in a serverless process, and while the limiter has no calls.

import type { Clock } from "../../../ports/clock.ts";
import type { Random } from "../../../ports/random.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";

const FIRST_DELAY_MS = 100;
/** Bounds the time that it takes to detect a recovery. */
export const MAX_PROBE_DELAY_MS = 500;
const MAX_DOUBLINGS = 8;
/** In a serverless process, requests are the probes and wait for them. So the delay may grow to this many timeouts. */
const SERVERLESS_DELAY_IN_TIMEOUTS = 4;

/**
 * If the store has `restsWhenIdle`, the probes rest after this many without a call. They are then so far apart that
 * they no longer overlap, which lets a finished script exit.
 */
const MAX_IDLE_PROBES = 8;
const RESTING_DELAY_MS = 4_000;

interface ScheduleOptions {
  readonly store: Pick<StoreConnection, "isServerless" | "restsWhenIdle">;
  readonly clock: Clock;
  readonly random: Random;
}

export class ProbeSchedule {
  readonly #options: ScheduleOptions;
  readonly #maxDelayMs: number;
  #probesSinceSuccess = 0;
  #probesSinceCall = 0;
  #dueAtUs = 0;

  constructor(timeoutMs: number, options: ScheduleOptions) {
    const serverlessDelayMs = options.store.isServerless
      ? SERVERLESS_DELAY_IN_TIMEOUTS * timeoutMs
      : 0;
    this.#maxDelayMs = Math.max(MAX_PROBE_DELAY_MS, serverlessDelayMs);
    this.#options = options;
  }

  /** Plans the next probe, and returns its delay in milliseconds. */
  planNext(): number {
    const { store, clock } = this.#options;
    if (store.restsWhenIdle) this.#probesSinceCall += 1;
    const delayMs = this.isResting ? RESTING_DELAY_MS : this.#drawBackoffMs();

    this.#probesSinceSuccess += 1;
    this.#dueAtUs = clock.now() + 1_000 * delayMs;
    return delayMs;
  }

  get isResting(): boolean {
    return this.#probesSinceCall > MAX_IDLE_PROBES;
  }

  get isDue(): boolean {
    const waitUs = this.#dueAtUs - this.#options.clock.now();
    const wasClockSetBack = waitUs > 1_000 * this.#maxDelayMs;
    return waitUs <= 0 || wasClockSetBack;
  }

  /** The time until the planned probe. It is capped, because the clock may have been set back. */
  get waitMs(): number {
    const waitMs = Math.ceil((this.#dueAtUs - this.#options.clock.now()) / 1_000);
    return Math.min(Math.max(waitMs, 0), this.#maxDelayMs);
  }

  recordCall(): void {
    this.#probesSinceCall = 0;
  }

  /** Only a real call resets the backoff, because a server may answer each probe and still fail under load. */
  recordSuccess(): void {
    this.#probesSinceSuccess = 0;
  }

  #drawBackoffMs(): number {
    const doublings = Math.min(this.#probesSinceSuccess, MAX_DOUBLINGS);
    const ceilingMs = Math.min(FIRST_DELAY_MS * 2 ** doublings, this.#maxDelayMs);
    const jitter = 0.5 + 0.5 * this.#options.random.next();
    return Math.ceil(ceilingMs * jitter);
  }
}

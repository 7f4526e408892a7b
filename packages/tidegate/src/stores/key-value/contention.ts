// Tells a busy database from one that has failed. The limiter lets calls wait beyond their timeout for a busy store,
// because otherwise a flood on one key would switch its limit off.

import type { SteadyClock } from "../../ports/clock.ts";
import { systemRandom, systemTimer } from "../../runtime/system.ts";
import { databaseError } from "./database-client.ts";

/** The store counts as contended for this long after a wait, plus the time of another attempt. */
const CONTENDED_US = 100_000;
const MAX_PAUSE_MS = 20;
/** Some databases refuse a write now and then without a conflict, as after a deadlock. So many in a row are a fault. */
const MAX_UNEXPLAINED_REFUSALS = 16;

export class Contention {
  /** Rises whenever the database has answered, and a call still has to wait. */
  busyAnswers = 0;
  readonly #clock: SteadyClock;
  #contendedUntil = Number.NEGATIVE_INFINITY;
  #unexplainedRefusals = 0;

  constructor(clock: SteadyClock) {
    this.#clock = clock;
  }

  get isContended(): boolean {
    return this.#clock.steady() < this.#contendedUntil;
  }

  /** Records that calls are left waiting by an attempt that began at `startedAt`, on the steady clock. */
  recordWait(startedAt: number): void {
    const now = this.#clock.steady();
    this.busyAnswers += 1;
    this.#contendedUntil = now + (now - startedAt) + CONTENDED_US;
  }

  recordWrite(): void {
    this.#unexplainedRefusals = 0;
  }

  /**
   * Records a refused write after which the key had not changed. That is no sign of a busy database.
   * @throws TidegateError STORE_UNAVAILABLE if no write succeeds any more.
   */
  recordUnexplainedRefusal(): void {
    this.#unexplainedRefusals += 1;
    if (this.#unexplainedRefusals < MAX_UNEXPLAINED_REFUSALS) return;

    throw databaseError(
      "compareAndSet() keeps returning false, although get() returns the expected entry; " +
        "get() must read from the primary, and must not hide an expired entry",
    );
  }

  /**
   * Waits after a refused write, so that the writers spread out: for a random time, up to that of the attempt. A pause
   * that grew with each conflict would only favour the process that has just won.
   */
  pause(startedAt: number): Promise<void> {
    const attemptMs = (this.#clock.steady() - startedAt) / 1_000;
    const maxMs = Math.min(attemptMs + this.#unexplainedRefusals, MAX_PAUSE_MS);
    return new Promise((resolve) => systemTimer.after(systemRandom.next() * maxMs, resolve));
  }
}

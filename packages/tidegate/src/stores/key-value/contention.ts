// Tells a busy database from one that has failed. The limiter lets calls wait beyond their timeout for a store that
// keeps answering, because otherwise a flood would switch its own limit off. Here a call may need many answers: it
// waits behind other calls, loses against other processes, or simply needs several round trips to a distant database.

import type { SteadyClock } from "../../ports/clock.ts";
import { systemRandom, systemScheduler, systemTimer } from "../../runtime/system.ts";
import { databaseError } from "./database-error.ts";

/** The store counts as contended for this long after a wait, plus the time of another attempt. */
const CONTENDED_US = 100_000;
const MAX_PAUSE_MS = 20;
/** Some databases refuse a write now and then without a conflict, as after a deadlock. So many in a row are a fault. */
const MAX_UNEXPLAINED_REFUSALS = 16;
/** The pause after a throttled call. It is shorter than CONTENDED_US, so that the callers keep waiting. */
const THROTTLED_PAUSE_MS = { min: 25, spread: 50 } as const;
/** For this long after a throttled call, a refused write needs no other explanation. */
const THROTTLED_US = 2_000_000;

/** All instants are in microseconds on the steady clock. */
export class Contention {
  /** Rises whenever the database has answered, and a call still has to wait. */
  busyAnswers = 0;
  readonly #clock: SteadyClock;
  #contendedFrom = Number.NEGATIVE_INFINITY;
  #contendedUntil = Number.NEGATIVE_INFINITY;
  #throttledUntil = Number.NEGATIVE_INFINITY;
  #unexplainedRefusals = 0;

  constructor(clock: SteadyClock) {
    this.#clock = clock;
  }

  get isContended(): boolean {
    return this.#clock.steady() < this.#contendedUntil;
  }

  get isThrottled(): boolean {
    return this.#clock.steady() < this.#throttledUntil;
  }

  /** Whether the store has been contended from this instant until now. */
  hasLastedSince(instant: number): boolean {
    return this.isContended && this.#contendedFrom <= instant;
  }

  /** Records that calls still wait after an attempt that began at `startedAt`. */
  recordWait(startedAt: number): void {
    const now = this.#clock.steady();
    if (now >= this.#contendedUntil) this.#contendedFrom = now;

    this.busyAnswers += 1;
    this.#contendedUntil = Math.max(this.#contendedUntil, now + (now - startedAt) + CONTENDED_US);
  }

  recordWrite(): void {
    this.#unexplainedRefusals = 0;
  }

  /**
   * Records a refused write after which the key had not changed. That is no sign of a busy database.
   * @throws TidegateError STORE_UNAVAILABLE if no write succeeds any more.
   */
  recordUnexplainedRefusal(): void {
    if (this.isThrottled) return;

    this.#unexplainedRefusals += 1;
    if (this.#unexplainedRefusals < MAX_UNEXPLAINED_REFUSALS) return;

    throw databaseError(
      "compareAndSet() keeps returning false, although get() returns the expected entry; " +
        "get() must read from the primary, and must not hide an expired entry",
    );
  }

  /** Waits after the database has throttled a call that began at `startedAt`. */
  async backOff(startedAt: number): Promise<void> {
    this.#throttledUntil = this.#clock.steady() + THROTTLED_US;
    this.recordWait(startedAt);

    const { min, spread } = THROTTLED_PAUSE_MS;
    await new Promise<void>((resolve) => {
      systemTimer.after(min + systemRandom.next() * spread, resolve);
    });
    // The pause must not use up the time that the next attempt has for its answer.
    this.recordWait(startedAt);
  }

  /** Lets other processes go first. The store counts as contended meanwhile, so that the callers keep waiting. */
  giveWay(waitUs: number, startedAt: number): Promise<void> {
    this.recordWait(startedAt - waitUs);
    return new Promise((resolve) => systemTimer.after(Math.ceil(waitUs / 1_000), resolve));
  }

  /**
   * Waits after a refused write, so that the writers spread out: for a random time, up to that of the attempt. A pause
   * that grew with each conflict would only favour the process that has just won.
   */
  pause(startedAt: number): Promise<void> {
    const attemptMs = (this.#clock.steady() - startedAt) / 1_000;
    const maxMs = Math.min(attemptMs + this.#unexplainedRefusals, MAX_PAUSE_MS);
    // Under the fake timers of a test, no time passes, and a timer would never fire.
    if (maxMs === 0) return new Promise((resolve) => systemScheduler.afterTick(resolve));

    return new Promise((resolve) => systemTimer.after(systemRandom.next() * maxMs, resolve));
  }
}

// A timeout that many calls to a store share. The calls that begin in one tick of the event loop form a Cohort, with
// one timer for all of them. That timer starts when the store can receive the calls: after the tick, and once the store
// is connected.

import { isBug, reasonOf } from "../../../errors.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { Cohort, type CohortContext } from "./cohort.ts";
import type { Breaker, Load, Timing } from "./cohort-context.ts";
import { SilenceWatch } from "./silence-watch.ts";

/** A call exceeded its timeout. */
export class NoAnswerError extends Error {
  constructor(timeoutMs: number) {
    super(`no answer within the timeout of ${timeoutMs} ms`);
  }
}

interface TimeoutOptions extends Timing {
  readonly store: Pick<StoreConnection, "connecting">;
  /** The queue of the calls. Without one, no call outlasts the timeout. */
  readonly load?: Load;
}

export class Timeout {
  readonly #store: TimeoutOptions["store"];
  readonly #context: CohortContext;
  /** The cohorts of this tick, which new calls may still join. There is one for each deadline. */
  readonly #openCohorts: Cohort[] = [];
  /** Created once, because a stack trace takes longer than a decision. */
  #noAnswerError: NoAnswerError | undefined;
  /** "starting" lasts until the first timer runs. Meanwhile the store may be making its first connection. */
  #phase: "starting" | "running" = "starting";

  /** @param breaker gets the results of the calls. An owner that counts them by itself needs only `isOpen`, if any. */
  constructor(timeoutMs: number, options: TimeoutOptions, breaker: Partial<Breaker> = {}) {
    const { store, clock, timer, scheduler, load } = options;
    this.#store = store;
    this.#context = {
      clock,
      timer,
      scheduler,
      load,
      breaker,
      timeoutMs,
      silenceWatch: new SilenceWatch(timeoutMs, options),
      timeoutError: () => (this.#noAnswerError ??= new NoAnswerError(timeoutMs)),
    };
  }

  /**
   * Opens a cohort for a call that begins now, or returns the one that is open already.
   * @param maxQueueMs how long the call may wait for a busy store. Default: that of the queue.
   */
  openCohort(maxQueueMs = this.#context.load?.maxQueueMs ?? 0): Cohort {
    const maxWaitMs = Math.max(this.#context.timeoutMs, maxQueueMs);
    for (const cohort of this.#openCohorts) {
      if (cohort.maxWaitMs === maxWaitMs) return cohort;
    }
    return this.#createCohort(maxWaitMs);
  }

  #createCohort(maxWaitMs: number): Cohort {
    const cohort = new Cohort(this.#context, maxWaitMs);
    this.#openCohorts.push(cohort);

    // The first connection may fail before this tick has ended, so listen for its result at once.
    const firstConnection = this.#phase === "starting" ? this.#watchConnection() : undefined;
    this.#context.scheduler.afterTick(() => this.#closeAndStart(cohort, firstConnection));
    return cohort;
  }

  /** Closes a cohort to new calls, and starts its timer once the store is no longer connecting. */
  async #closeAndStart(cohort: Cohort, firstConnection: Promise<void> | undefined): Promise<void> {
    this.#openCohorts.splice(this.#openCohorts.indexOf(cohort), 1);

    const connection = firstConnection ?? this.#watchConnection();
    if (connection !== undefined) await connection;

    this.#phase = "running";
    cohort.startTimer();
  }

  /** If the store is connecting, returns a promise for the end of that attempt. A failure opens the circuit. */
  #watchConnection(): Promise<void> | undefined {
    return this.#store.connecting()?.catch((error: Error) => {
      if (!isBug(error)) this.#context.breaker.trip?.(reasonOf(error));
    });
  }
}

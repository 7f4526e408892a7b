// Runs the work that rids a database of expired keys, such as a DELETE or the creation of a TTL index. A write starts
// it, and no timer does, so an idle limiter sends nothing. No check waits for it, or fails because of it.

import { SECOND_US } from "../../platform/time-units.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import { afterSteps, BACKGROUND, waitAtMost } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import { CALL_LIMIT_MS } from "./database-client.ts";
import { describeFailure } from "./database-error.ts";
import { StoreWarnings } from "./store-warnings.ts";

const TIME_LIMIT_MS = 10_000;
const RETRY_SECONDS = 10;
/** A single failure is probably an outage, which has a warning of its own. */
const FAILURES_TO_WARN = 3;

/** A problem that only an operator can mend. Its message says how. */
export class ExpiryProblem extends Error {}

/** Resolves with the seconds until its next run. */
type Work = (signal: AbortSignal) => Promise<number>;

export class ExpiryTask {
  readonly warnings = new StoreWarnings();
  readonly #work: Work;
  readonly #clock = createSystemClock();
  /** In microseconds on the steady clock. */
  #dueAt = Number.NEGATIVE_INFINITY;
  #running: Promise<void> | undefined;
  #failures = 0;

  constructor(work: Work) {
    this.#work = work;
  }

  /** Call it after each write that the database has answered. */
  startIfDue(): void {
    if (this.#running !== undefined || this.#clock.steady() < this.#dueAt) return;

    this.#running = this.#run().then((seconds) => {
      this.#dueAt = this.#clock.steady() + seconds * SECOND_US;
      this.#running = undefined;
    });
  }

  /** Waits a moment for a run, so that a short-lived process does its share of the work too. */
  async finish(): Promise<void> {
    if (this.#running !== undefined)
      await waitAtMost(scaleTimeout(CALL_LIMIT_MS), systemTimer, this.#running);
  }

  async #run(): Promise<number> {
    const controller = new AbortController();
    const giveUp = () => controller.abort(new Error(`no answer within ${TIME_LIMIT_MS} ms`));
    const cancelTimer = afterSteps(systemTimer, TIME_LIMIT_MS, giveUp, BACKGROUND);
    try {
      const seconds = await this.#work(controller.signal);
      this.#failures = 0;
      return seconds;
    } catch (error) {
      this.#failures += 1;
      const isLasting = error instanceof ExpiryProblem || this.#failures >= FAILURES_TO_WARN;
      if (isLasting) this.warnings.warnOfExpiredRows(describeFailure(error));

      // Back off, because a missing permission may never be granted.
      return RETRY_SECONDS * this.#failures ** 2;
    } finally {
      cancelTimer();
    }
  }
}

// The context of a Cohort, which is the group of store calls that began in one tick of the event loop. A cohort has
// two neighbours: it reports its results to a Breaker, and reads the Load of its queue to tell overload from an outage.
// Instants are in microseconds.

import type { Clock } from "../../../ports/clock.ts";
import type { Scheduler } from "../../../ports/scheduler.ts";
import type { Timer } from "../../../ports/timer.ts";

/** The parts of a limiter that measure time. */
export interface Timing {
  readonly clock: Clock;
  readonly timer: Timer;
  readonly scheduler: Scheduler;
}

/** A circuit breaker, as the calls to its server see it. */
export interface Breaker {
  /** Whether the server must get no calls at present. */
  readonly isOpen: boolean;
  /** A call reads this when it is sent, and passes it back with its result. Outdated results can then be ignored. */
  readonly generation: number;
  /** Gets every error and late answer, whereas only the first result of a cohort is counted. */
  readonly diagnosis: SymptomLog;

  countSuccess(generation: number, sentAt: number): void;
  countFailure(generation: number, reason: string): void;
  /** Opens the circuit without counting, because a connection has failed and no call can succeed. */
  trip(reason: string): void;
}

/** Collects the evidence that explains a failure to the operator. "Late" means after the call has given up. */
export interface SymptomLog {
  recordError(error: Error): void;
  recordLateError(error: Error): void;
  recordLateAnswer(sentAt: number): void;
}

/** The load on a store, as its queue measures it. */
export interface Load {
  /** How long a call may wait for a busy store, unless its timeout is longer. */
  readonly maxQueueMs: number;
  /** Counts the answers that arrived in time at full load. While it rises, the store is busy rather than down. */
  readonly busyAnswers: number;
  /** When the most recently answered call was sent. */
  readonly answeredUpTo: number;
  /** Whether the store is waiting for its turn on a lock. */
  readonly isContended: boolean;
  /** Counts a call that is shed: overload has left it without an answer. */
  shed(): void;
}

/** Returns the present count of busy answers, for a later call of isBusySince(). */
export function busyAnswersOf(load: Load | undefined): number {
  return load?.busyAnswers ?? 0;
}

/** Whether a store has worked at full load since it had this count of busy answers. */
export function isBusySince(load: Load | undefined, busyAnswers: number): boolean {
  return load !== undefined && (load.busyAnswers !== busyAnswers || load.isContended);
}

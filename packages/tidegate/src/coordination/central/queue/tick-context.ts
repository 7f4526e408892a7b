// The surroundings of a Tick, which is the group of store calls that began in one tick of the event loop. A tick reads
// the Load of its queue to tell overload from an outage, and reports its results to a circuit breaker.

import type { Clock } from "../../../ports/clock.ts";
import type { Scheduler } from "../../../ports/scheduler.ts";
import type { Timer } from "../../../ports/timer.ts";

/** The parts of a limiter that measure time. */
export interface Timing {
  readonly clock: Clock;
  readonly timer: Timer;
  readonly scheduler: Scheduler;
}

/** A Timeout gives the same context to all of its ticks. */
export interface TickContext extends Timing {
  readonly timeoutMs: number;
  /** Undefined if the calls pass through no queue. */
  readonly load: Load | undefined;
  readonly counter: ResultCounter | undefined;
  /** Returns the error for a call that has timed out. */
  timeoutError(): Error;
  /** Until unwatch(), calls the tick's onSilence() after each whole timeout in which the store was not busy. */
  watch(tick: WatchedTick): void;
  unwatch(tick: WatchedTick): void;
}

export interface WatchedTick {
  onSilence(): void;
}

/**
 * Receives the results of calls, as a circuit breaker does. Times are in microseconds.
 *
 * The calls of a tick are sent together, so only their first result counts as a success or a failure. A store that
 * answers some of them in time is not down: it only has more work than it can do.
 */
export interface ResultCounter {
  /** A call reads this when it is sent, and passes it back with its result. Outdated results can then be ignored. */
  readonly generation: number;
  /** Whether the store must get no calls at present. */
  readonly isOpen?: boolean;
  succeeded?(generation: number, startedAt: number): void;
  failed(generation: number, reason: string): void;
  /** Called if a connection that calls wait for fails, so that none of them can succeed. */
  unreachable?(reason: string): void;
  /** Called for every call that fails or times out, and not only for the first of its tick. */
  report?(error: Error): void;
  /** Called for each error of the store that arrives after its call has ended. */
  reportLateError?(error: Error): void;
  /** Called for each answer that arrives after its call has ended. */
  answeredLate?(startedAt: number): void;
}

/** The load on a store, as its queue measures it. */
export interface Load {
  /** How long a call may wait for a busy store, unless its timeout is longer. */
  readonly maxQueueMs: number;
  /** Counts the answers that arrived in time at full load. While it rises, the store is busy rather than down. */
  readonly busyAnswers: number;
  /** When the most recently answered call was sent, in microseconds. */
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

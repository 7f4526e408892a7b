// Estimates whether the caller of a call still waits. After its timeout, a caller gets the fallback's answer, and must
// then not be charged. So a late call is handed back: rejected with POSTPONED, which the limiter answers by sending it
// again if its caller does still wait.

import { POSTPONED } from "../../errors.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import type { Part } from "../../ports/store.ts";
import { MAX_QUEUE_MS } from "../../ports/timer.ts";
import { type QueuedCall, type RowCall, timeoutMsOf } from "../rows/row-calls.ts";
import type { Contention } from "./contention.ts";
import { type DatabaseClient, FULL_LOAD } from "./database-client.ts";

export interface WaitingCall extends QueuedCall {
  /** How long its caller waits for a busy store. */
  readonly maxWaitMs: number;
}

/** A write may take this much longer than the read before it. */
const WRITE_FACTOR = 1.5;
/** On a very distant database, a check still gets its first write. */
const MAX_MARGIN_US = 100_000;

interface WaitSources {
  readonly clock: SteadyClock;
  readonly database: DatabaseClient;
  readonly contention: Contention;
}

export class CallWaits {
  readonly #sources: WaitSources;
  /** The deadlines of the calls that were handed back, by their first part. */
  readonly #earlierDeadlines = new WeakMap<Part, number>();

  constructor(sources: WaitSources) {
    this.#sources = sources;
  }

  /**
   * Begins the wait of a call. If it was handed back before, it keeps its first deadline, because its caller does.
   * @param part its first part, which is the same object if the limiter sends the call again.
   */
  begin({ call, resolve, reject }: Omit<QueuedCall, "since">, part: Part | undefined): WaitingCall {
    const { clock } = this.#sources;
    const since = clock.steady();
    const maxWaitMs = Math.max(scaleTimeout(part?.maxQueueMs ?? MAX_QUEUE_MS), timeoutMsOf(call));
    if (part === undefined) return { call, since, maxWaitMs, resolve, reject };

    const leftUs = (this.#earlierDeadlines.get(part) ?? since) - since;
    const waiting: WaitingCall = {
      call,
      since,
      maxWaitMs: leftUs > 0 ? leftUs / 1_000 : maxWaitMs,
      resolve,
      reject: (error) => {
        if (error === POSTPONED) this.#earlierDeadlines.set(part, this.#deadlineOf(waiting));
        reject(error);
      },
    };
    return waiting;
  }

  /** Returns the share of its timeout that a call has used up. */
  usedShare(waiting: WaitingCall): number {
    const { clock, database } = this.#sources;
    if (database.connecting !== undefined) return 0;

    return (clock.steady() - this.#startOf(waiting)) / (1_000 * timeoutMsOf(waiting.call));
  }

  /** A caller waits beyond its timeout if the store was busy by then, and has stayed so. */
  isLate(waiting: WaitingCall): boolean {
    if (this.usedShare(waiting) <= 1) return false;

    const { clock, contention } = this.#sources;
    const timeoutAt = this.#startOf(waiting) + 1_000 * timeoutMsOf(waiting.call);
    return !contention.hasLastedSince(timeoutAt) || clock.steady() > this.#deadlineOf(waiting);
  }

  /**
   * Whether the database was silent for longer than the timeout of these calls, and no flood of them explains that. It
   * is then slow and not busy. If its answers counted as busy, each would let the next call wait beyond its timeout.
   */
  isDatabaseTooSlow(calls: readonly WaitingCall[]): boolean {
    const { database } = this.#sources;
    if (calls.length >= FULL_LOAD) return false;

    return calls.every(({ call }) => database.silenceUs > 1_000 * timeoutMsOf(call));
  }

  /**
   * Whether a check would be denied as overload while its write is in flight, and so be charged for nothing.
   * @param readUs the duration of the last read.
   */
  wouldMissDeadline(waiting: WaitingCall, readUs: number): boolean {
    const answerAt = this.#sources.clock.steady() + Math.min(WRITE_FACTOR * readUs, MAX_MARGIN_US);
    return chargesOnlyIfAllowed(waiting.call) && answerAt > this.#deadlineOf(waiting);
  }

  /** Returns how long a call may still let other processes go first: until half of its wait is over. */
  spareUs(waiting: WaitingCall): number {
    return (this.#startOf(waiting) + this.#deadlineOf(waiting)) / 2 - this.#sources.clock.steady();
  }

  #deadlineOf(waiting: WaitingCall): number {
    return this.#startOf(waiting) + 1_000 * waiting.maxWaitMs;
  }

  /** A caller's timeout does not include the wait for a connection. */
  #startOf({ since }: WaitingCall): number {
    return Math.max(since, this.#sources.database.openedAt);
  }
}

function chargesOnlyIfAllowed(call: RowCall): boolean {
  return call.kind === "decide" || (call.kind === "take" && !call.served && !call.chargeDenied);
}

/** Rejects the calls that match, by default to hand them back. Returns the others. */
export function rejectWhere(
  calls: readonly WaitingCall[],
  matches: (waiting: WaitingCall) => boolean,
  error: unknown = POSTPONED,
): WaitingCall[] {
  const others: WaitingCall[] = [];
  for (const waiting of calls) {
    if (matches(waiting)) waiting.reject(error);
    else others.push(waiting);
  }
  return others;
}

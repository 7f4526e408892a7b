// Estimates whether the caller of a call still waits. After its timeout, a caller gets the fallback's answer, and must
// then not be charged. So a late call is handed back: rejected with POSTPONED, which the limiter answers by sending it
// again if its caller does still wait.

import { POSTPONED } from "../../errors.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import { MAX_QUEUE_MS } from "../../ports/timer.ts";
import type { QueuedCall, RowCall } from "../rows/row-calls.ts";
import type { Contention } from "./contention.ts";
import type { DatabaseClient } from "./database-client.ts";

export interface WaitingCall extends QueuedCall {
  /** How long its caller waits for a busy store, if that is not the default. */
  readonly maxQueueMs: number | undefined;
}

interface WaitSources {
  readonly clock: SteadyClock;
  readonly database: DatabaseClient;
  readonly contention: Contention;
  /** Returns the timeout of a call. */
  readonly patienceMs: (call: RowCall) => number;
}

export class CallWaits {
  readonly #sources: WaitSources;

  constructor(sources: WaitSources) {
    this.#sources = sources;
  }

  /** Returns the share of its timeout that a call has used up. */
  usedShare(waiting: WaitingCall): number {
    const { clock, database, patienceMs } = this.#sources;
    if (database.connecting !== undefined) return 0;

    return (clock.steady() - this.#startOf(waiting)) / (1_000 * patienceMs(waiting.call));
  }

  /** A caller waits beyond its timeout if the store was busy by then, and has stayed so. */
  isLate(waiting: WaitingCall): boolean {
    if (this.usedShare(waiting) <= 1) return false;

    const { clock, contention, patienceMs } = this.#sources;
    const startedAt = this.#startOf(waiting);
    const timeoutAt = startedAt + 1_000 * patienceMs(waiting.call);
    const deadline = startedAt + 1_000 * (waiting.maxQueueMs ?? MAX_QUEUE_MS);
    return !contention.hasLastedSince(timeoutAt) || clock.steady() > deadline;
  }

  /** A caller's timeout does not include the wait for a connection. */
  #startOf({ since }: WaitingCall): number {
    return Math.max(since, this.#sources.database.openedAt);
  }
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

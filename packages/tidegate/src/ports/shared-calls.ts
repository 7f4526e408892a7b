// The parts of the calls that a limiter needs only if it shares its counts. Its store brings them along, so that a
// limiter with its own memory is bundled without them.

import type { Decision } from "../decision.ts";
import type { Held, Settlement } from "../limiter.ts";
import type { CheckRequest, WaiterHint } from "../policy/request.ts";
import type { Clock } from "./clock.ts";
import type { Eventual } from "./eventual.ts";
import type { Command, Group, Outcome, TakeOptions, TakeWaiter } from "./store.ts";
import type { Warning } from "./telemetry.ts";
import type { Timer } from "./timer.ts";

/** A call has several groups if its parts are in several stores, or in several slots of a Cluster. */
export interface SharedCalls {
  groupsOf(parts: Group): readonly Group[];
  /** Takes all parts or none, and writes their decisions into them. Returns the outcome of each group. */
  takeAll(parts: Group, options: TakeOptions): Eventual<Outcome[]>;
  /** Runs a command for each group, and writes the decisions into the parts. */
  runAll(parts: Group, commandOf: (parts: Group) => Command): Eventual<Outcome[]>;
  /** Creates the places of one limiter's waiters among those of other limiters. */
  createPlaces(): Places;
  /** Lets the parts of a waiter take turns. */
  keepPlaces(requests: readonly { readonly parts: Group }[], hint: WaiterHint): TakeWaiter;
  /** Combines the decisions of parts, of which some may be degraded, shed or unknown. */
  combine(
    decisions: readonly (Decision | undefined)[],
    rank: (decision: Decision, index: number) => number,
  ): Decision;
}

export interface Places {
  /** Counts a reservation with permits as running in these lines, or with -1 as ended. */
  count(names: readonly string[], step: number): void;
  /** @param spread returns, by request, how much of a time the waiter keeps its place at that key. */
  begin(requests: readonly CheckRequest[], spread: (ms: number) => number[]): WaiterPlace;
}

/** All times are in milliseconds. */
export interface WaiterPlace {
  /** Adds the id, and the times for which the store keeps the place. */
  complete(hint: WaiterHint, leftMs: number): WaiterHint;
  /** Returns the pause after a denial whose wait is exact. */
  sleep(denial: Decision): number;
  /** Returns the pause after a denial in a line, if its wait is only a hint. */
  poll(denial: Decision, hint: WaiterHint, name: string): number;
}

/** The parts of a settlement without an answer, and a function that combines their decisions. */
export interface Unanswered {
  readonly parts: Group;
  decide(): Decision;
}

export interface ResenderOptions {
  readonly timer: Timer;
  readonly clock: Clock;
  readonly warn: (warning: Warning) => void;
  readonly maxBytes?: number | undefined;
}

export interface SettlementSender {
  /**
   * Sends a settlement; or the one of this reservation that waits, because the first one counts. If that fails with
   * STORE_UNAVAILABLE, it is repeated in the background, and its parts get decisions without a count.
   * @throws TidegateError STORE_UNAVAILABLE if there is no room to keep it.
   */
  settle(
    held: Held,
    send: () => Settlement | Promise<Settlement>,
    unanswered: Unanswered,
  ): Settlement | Promise<Settlement>;
  /** Tries a last time. */
  close(): Promise<void>;
}

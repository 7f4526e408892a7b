// The places that the waiters of schedule() keep among those of other limiters.

import type { Decision } from "../decision.ts";
import type { CheckRequest, WaiterHint } from "../policy/request.ts";

/** The places of one limiter's waiters. */
export interface Places {
  /** Counts a reservation with permits as running in these lines, or with -1 as ended. */
  count(names: readonly string[], step: number): void;
  begin(
    requests: readonly CheckRequest[],
    waiter: PlacedWaiter,
    lines: { first(name: string): PlacedWaiter | undefined },
  ): WaiterPlace;
}

export interface PlacedWaiter {
  readonly arrival: number;
  /** The names of its lines, by request. */
  readonly names: readonly string[];
  /** The line that it stands in. */
  readonly line: { readonly name: string } | undefined;
  /** For a list: the milliseconds for which each line's key has denied it. */
  readonly waitedMs: ReadonlyMap<string, number> | undefined;
}

/** All times are in milliseconds. */
export interface WaiterPlace {
  /** Adds the id, and the times for which the store keeps the place. */
  complete(hint: WaiterHint, leftMs: number): WaiterHint;
  /** Returns the pause after a denial for lack of units. */
  sleep(denial: Decision, hint: WaiterHint): number;
  /** Returns the pause after a denial in a line, for lack of permits. */
  poll(denial: Decision, hint: WaiterHint, name: string): number;
}

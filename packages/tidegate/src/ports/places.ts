// The places that the waiters of schedule() keep among those of other limiters.

import type { Decision } from "../decision.ts";
import type { CheckRequest, WaiterHint } from "../policy/request.ts";

/** The places of one limiter's waiters. */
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
  /** Returns the pause after a denial for lack of units. */
  sleep(denial: Decision, hint: WaiterHint): number;
  /** Returns the pause after a denial in a line, for lack of permits. */
  poll(denial: Decision, hint: WaiterHint, name: string): number;
}

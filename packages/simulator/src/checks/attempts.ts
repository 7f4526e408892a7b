// The record from which the "denials" check judges a key: the attempts of its requests to take units.

import type { Source } from "tidegate";
import type { CompiledLimit, GossipStatus, Policy } from "tidegate/internal";
import { RunningTotal } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";

/** The attempt of a request to take units from one counter, with its outcome. */
export interface Attempt {
  readonly request: SimulatedRequest;
  readonly policy: Policy;
  readonly cost: number;
  /** Units that may be charged at an unknown time: by a settlement, or by a call that got no answer. */
  readonly lateUnits: number;
  readonly allowed: boolean;
  readonly source: Source | "lost";
  /** The virtual time of the decision. */
  readonly atUs: number;
  readonly node: number;
  /** Number of restarts of the node before the decision. */
  readonly generation: number;
  /** Number of the store's answers that the node had received in time. It stands still during an outage. */
  readonly timelyAnswers?: number;
  /** The state of a gossiping node at a denial. */
  readonly gossip?: Pick<GossipStatus, "peers"> | undefined;
  /** The offset of the node's clock; undefined once that clock was set. */
  readonly skewUs: number | undefined;
}

/** Returns a number of units that may still be free after the cost of a denied request. */
export type Margin = (denial: Attempt, limit: CompiledLimit) => number;

/** Whether the same limiter decided both. */
export function isSameProcess(a: Attempt, b: Attempt): boolean {
  return a.node === b.node && a.generation === b.generation;
}

/** Sums a number of each attempt, so that the total of any time span can be read. */
export function sumUp(
  attempts: readonly Attempt[],
  unitsOf: (attempt: Attempt) => number,
): RunningTotal {
  const total = new RunningTotal();
  for (const attempt of attempts) total.add(attempt.atUs, unitsOf(attempt));
  return total;
}

export function byTime(a: { readonly atUs: number }, b: { readonly atUs: number }): number {
  return a.atUs - b.atUs;
}

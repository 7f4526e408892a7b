// The traffic of the last minute, from two sources. The reports of the nodes are current, but lack the requests of
// processes that have stopped. The history has those, but lags by some seconds. Neither ever counts too many, so the
// higher number is the better one.

import {
  addTallies,
  emptyTally,
  FINE_TIER,
  type KeyTally,
  MINUTE_MS,
  type PolicyTally,
  startOf,
} from "tidegate-control";
import { toMs } from "tidegate-control/base";
import type { ServiceNode } from "../service-node.ts";
import { sumSteps } from "./read-steps.ts";
import { HASHED_KEY } from "./search-keys.ts";

/** Returns the tallies that the history has of the same 60 to 70 seconds as a report. */
export async function readLastMinute(node: ServiceNode): Promise<PolicyTally[]> {
  const { recorder, readiness, timers } = node;
  if (recorder === undefined || readiness.hasOutage()) return [];

  const { stepMs } = FINE_TIER;
  const firstMs = startOf(toMs(timers.timestamp()), stepMs) - MINUTE_MS;
  const length = MINUTE_MS / stepMs + 1;
  const starts = Array.from({ length }, (_, index) => firstMs + index * stepMs);
  const { steps } = await sumSteps(node, recorder, { stepMs, starts }, () => true);
  return steps.flatMap(({ tallies }) => tallies);
}

/** Returns the last minute of one policy, given its tallies from both sources. */
export function mergeLastMinute(
  policy: string,
  tallies: Record<"reported" | "recorded", readonly PolicyTally[] | undefined>,
): PolicyTally {
  const reported = addTallies(tallies.reported ?? [emptyTally(policy)]);
  const recorded = addTallies(tallies.recorded ?? [emptyTally(policy)]);
  if (requestsOf(recorded) <= requestsOf(reported)) return reported;

  const keys = new Map(reported.keys.map((tally) => [tally.key, tally]));
  for (const tally of recorded.keys) {
    const other = keys.get(tally.key);
    const isHigher = other === undefined || requestsOf(tally) > requestsOf(other);
    // With `history.keys: hashed`, a recorded key can neither be matched with a reported one, nor be looked up.
    if (isHigher && !HASHED_KEY.test(tally.key))
      keys.set(tally.key, { ...tally, sinceMs: undefined, lastMs: undefined });
  }
  return { ...recorded, keys: [...keys.values()] };
}

function requestsOf({ allowed, denied }: PolicyTally | KeyTally): number {
  return allowed + denied;
}

// Turns tallies into the JSON that the status and the history share.

import {
  highestKeys,
  type KeyCountName,
  type KeyTally,
  type PolicyTally,
  totalsOf,
} from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { RankedKey } from "../history-resources.ts";

export function showTraffic(tally: PolicyTally) {
  return {
    policy: tally.policy,
    ...totalsOf(tally),
    mostDenied: rankKeys(tally, "denied"),
    mostShadowDenied: rankKeys(tally, "shadowDenied"),
    mostUsed: rankKeys(tally, "units"),
  };
}

function rankKeys(tally: PolicyTally, count: KeyCountName): RankedKey[] {
  return highestKeys(tally, count).map((keyTally) => ({
    ...showKey(keyTally),
    count: keyTally[count]!,
  }));
}

export function showKey(tally: KeyTally): Omit<RankedKey, "count"> {
  const { key, units, allowed, denied, shadowDenied = 0, denials, sinceMs } = tally;
  const { limitName, cost } = denials ?? {};
  const since = sinceMs === undefined ? undefined : toIso(sinceMs);
  const isMixed = (denials && denials.lead < denied) || undefined;
  return { key, units, allowed, denied, shadowDenied, limitName, isMixed, cost, since };
}

// Turns the steps of the history into the traffic that the admin API shows: by policy, for one key, and for a search.
// A step is one interval, and has a tally of requests for each policy. A range may have 100,000 keys, so the work is
// done in generators that let requests run in between.

import {
  addKeys,
  addTallies,
  emptyTally,
  type KeyTally,
  type PolicyTally,
  type Recorder,
  type Step,
  sumOf,
  totalsOf,
} from "tidegate-control";
import { mapSteps, type Steps as Pausable, toIso } from "tidegate-control/base";
import type { History, PolicyHistory } from "../history-resources.ts";
import { findMatches } from "./search-keys.ts";
import { showKey, showTraffic } from "./show-traffic.ts";

/** The tallies of one policy, by step. Undefined for a step without requests. */
type Series = readonly (PolicyTally | undefined)[];

/**
 * @param steps if a key is given, they must have at most one policy.
 * @param times the start of each step.
 */
export function* showSteps(
  steps: readonly Step[],
  times: readonly string[],
  { key, search }: { readonly key: string | undefined; readonly search?: string | undefined },
  recorder: Recorder,
  hashKey: (policy: string, key: string) => string,
): Pausable<Pick<History, "policies" | "key" | "matches" | "matchCount">> {
  const byStep = steps.map(({ tallies }) => new Map(tallies.map((tally) => [tally.policy, tally])));
  const policies = [...new Set(byStep.flatMap((tallies) => [...tallies.keys()]))].sort();
  const seriesOf = (policy: string): Series => byStep.map((tallies) => tallies.get(policy));

  const totals: PolicyTally[] = [];
  for (const policy of policies) {
    totals.push(yield* sumSeries(seriesOf(policy)));
  }

  let keyHistory: History["key"];
  const [onlyPolicy] = policies;
  if (key !== undefined && onlyPolicy !== undefined) {
    // The history may keep only a hash of the key. The caller gets its own key back.
    const found = showKeyHistory(seriesOf(onlyPolicy), times, recorder.keyOf(key));
    if (found !== undefined) keyHistory = { ...found, key };
  }

  return {
    policies: yield* mapSteps(totals, (total) => showPolicy(total, seriesOf(total.policy), times)),
    key: keyHistory,
    ...(search === undefined ? {} : yield* findMatches(totals, search, hashKey)),
  };
}

/** Like addTallies(), but it yields after the keys of each step. */
function* sumSeries(series: Series): Pausable<PolicyTally> {
  const tallies = series.filter((tally) => tally !== undefined);

  const keys = new Map<string, KeyTally>();
  for (const tally of tallies) {
    for (const next of tally.keys) {
      const sum = keys.get(next.key);
      keys.set(next.key, sum === undefined ? next : addKeys(sum, next));
    }
    yield;
  }

  const withoutKeys = tallies.map((tally) => ({ ...tally, keys: [] }));
  return { ...addTallies(withoutKeys), keys: [...keys.values()] };
}

function showPolicy(total: PolicyTally, series: Series, times: readonly string[]): PolicyHistory {
  const denialsOf = ({ denied, shadowDenied = 0 }: KeyTally | PolicyTally) => denied + shadowDenied;
  return {
    ...showTraffic(total),
    deniedWithoutKey: denialsOf(total) - sumOf(total.keys, denialsOf),
    points: times.map((at, index) => ({
      at,
      ...totalsOf(series[index] ?? emptyTally(total.policy)),
    })),
  };
}

function showKeyHistory(series: Series, times: readonly string[], key: string): History["key"] {
  const byStep = series.map((tally) => tally?.keys.find((other) => other.key === key));
  const found = byStep.filter((tally) => tally !== undefined);
  if (found.length === 0) return undefined;

  const points = times.map((at, index) => {
    const { units = 0, allowed = 0, denied = 0, shadowDenied = 0 } = byStep[index] ?? {};
    const isUnrecorded = byStep[index] === undefined && lacksKeys(series[index]);
    return { at, units, allowed, denied, shadowDenied, isUnrecorded: isUnrecorded || undefined };
  });

  const total = found.reduce(addKeys);
  const { denials, lastMs = total.sinceMs } = total;
  const { limitName, cost } = denials?.last ?? denials ?? {};
  const lastDenial =
    limitName && lastMs ? { at: toIso(lastMs), limitName, cost: cost! } : undefined;
  return { ...showKey(total), lastDenial, points };
}

/** Whether a step has requests of keys that it does not name. */
function lacksKeys(tally: PolicyTally | undefined): boolean {
  const requestsOf = ({ allowed, denied }: KeyTally | PolicyTally) => allowed + denied;
  return tally !== undefined && sumOf(tally.keys, requestsOf) < requestsOf(tally);
}

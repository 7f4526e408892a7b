// Compares the allowed requests of a run with the limits, for the "bound" check.

import { type CompiledLimit, isBucket, nameOfPart, type Policy } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatCount, formatUnits } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { sum } from "../world/sums.ts";
import type { GossipOrigin } from "./gossip-bound.ts";
import type { AllowedRequest, Excess } from "./usage-counters.ts";

/** A part of an allowed request. */
export interface AllowedPart extends AllowedRequest {
  readonly policy: Policy;
  readonly key: string;
  /** The index of the node that allowed it. */
  readonly node: number;
  /** Each group has the whole limit of a key to itself. For example, with coordination "local" every node is one. */
  readonly group: string;
  readonly isOnCredit?: boolean;
  /** Only with gossip. */
  readonly origin?: GossipOrigin | undefined;
}

/** The promise of a coordination for one run. */
export interface Bound {
  /** Allowed requests in order of time. With failovers there is one history for each server that was the store. */
  readonly histories: readonly (readonly AllowedPart[])[];
  /** Returns the largest excess of one account over the bound. */
  readonly excessOf: (limit: CompiledLimit, requests: readonly AllowedPart[]) => Excess;
  /** The end of the sentence in the verdict, such as "on each node". */
  readonly scope: string;
}

/**
 * Returns the units by which the regions' parts of a limit exceed the whole. Each part is at least 1, so a limit of 2
 * becomes 3 if it is split between three regions.
 */
export function roundedUp({ configuration }: RunSetup, { limit }: CompiledLimit): number {
  const weights = Object.values(configuration.options.regions ?? {});
  const whole = sum(weights);
  const parts = weights.map((weight) => Math.max(Math.floor((limit * weight) / whole), 1));
  return limit === 0 ? 0 : Math.max(sum(parts) - limit, 0);
}

/** The allowed requests of a key under the same limits are counted together. */
export function accountOf({ group, policy, key }: AllowedPart): string {
  return `${group} ${policy.identity} ${key}`;
}

/** Checks that all allowed requests are within the limits plus the allowances. Reports the largest breach. */
export function judge({ startUs }: RunSetup, bound: Bound): CheckResult {
  const accounts = bound.histories.flatMap((history) => [
    ...Map.groupBy(history, accountOf).values(),
  ]);
  const keys = formatCount(
    new Set(bound.histories.flat().map(({ group, key }) => `${group} ${key}`)).size,
    "key",
  );
  let verdict: CheckResult = { check: "bound", held: true, detail: `${keys} within the limits` };
  let worstUnits = 0;
  const byKey = Map.groupBy(
    accounts.map(([first]) => first!),
    nameOfPart,
  );
  for (const requests of accounts) {
    const { key, policy } = requests[0]!;
    const { limits, limitNames } = policy;
    // The buckets of two plans share their level, so a faster one also refills a slower one.
    const hasOtherBuckets = byKey
      .get(nameOfPart({ policy, key }))!
      .some((other) => other.policy.choice !== policy.choice && other.policy.limits.some(isBucket));
    for (const [index, limit] of limits.entries()) {
      if (limit.soft || (hasOtherBuckets && isBucket(limit))) continue;
      const { units, trueUs } = bound.excessOf(limit, requests);
      if (units <= worstUnits) continue;
      worstUnits = units;
      const detail = `${JSON.stringify(key)} was allowed ${formatUnits(units)} beyond limit ${limitNames[index]}`;
      verdict = { check: "bound", held: false, detail, atMs: (trueUs - startUs) / 1_000 };
    }
  }
  return { ...verdict, detail: `${verdict.detail} ${bound.scope}` };
}

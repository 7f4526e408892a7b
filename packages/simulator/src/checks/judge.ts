// Compares the allowed requests of a run with the limits, for the "bound" check.

import { type CompiledLimit, isBucket, nameOfPart, type Policy } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatCount, formatUnits } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import type { GossipOrigin } from "./gossip-bound.ts";
import type { AllowedRequest, Excess } from "./usage-counters.ts";

/** The charge of an allowed request to one counter. A request has one for each unit that its limits count. */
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

/** The guarantee of a coordination for one run. */
export interface Bound {
  /** Allowed requests in order of time. With failovers there is one history for each server that was the store. */
  readonly histories: readonly (readonly AllowedPart[])[];
  /** Returns the largest excess over the bound. It gets the requests of one `accountOf`. */
  readonly excessOf: (limit: CompiledLimit, requests: readonly AllowedPart[]) => Excess;
  /** The end of the sentence in the verdict, such as "on each node". */
  readonly scope: string;
}

interface Violation extends Excess {
  readonly key: string;
  readonly limitName: string | undefined;
}

/** Checks that all allowed requests are within the bound. If not, the verdict names the largest violation. */
export function judge({ startUs }: RunSetup, bound: Bound): CheckResult {
  const worst = findWorstViolation(bound);
  if (worst === undefined) {
    const keys = new Set(bound.histories.flat().map(({ group, key }) => `${group} ${key}`));
    const detail = `${formatCount(keys.size, "key")} within the limits ${bound.scope}`;
    return { check: "bound", held: true, detail };
  }

  const { key, units, limitName, trueUs } = worst;
  return {
    check: "bound",
    held: false,
    detail: `${JSON.stringify(key)} was allowed ${formatUnits(units)} beyond limit ${limitName} ${bound.scope}`,
    atMs: (trueUs - startUs) / 1_000,
  };
}

/** An account has the requests that count together: those of one key under the same limits, in one group. */
export function accountOf({ group, policy, key }: AllowedPart): string {
  return `${group} ${policy.identity} ${key}`;
}

function findWorstViolation({ histories, excessOf }: Bound): Violation | undefined {
  const accounts = histories.flatMap((history) => [...Map.groupBy(history, accountOf).values()]);
  // The first request of an account stands for its key and policy.
  const firstsByCounter = Map.groupBy(
    accounts.map(([first]) => first!),
    nameOfPart,
  );

  let worst: Violation | undefined;
  for (const requests of accounts) {
    const { key, policy } = requests[0]!;
    const sharesBucket = hasBucketOfOtherPlan(
      policy,
      firstsByCounter.get(nameOfPart({ policy, key })) ?? [],
    );

    for (const [index, limit] of policy.limits.entries()) {
      if (limit.soft || (sharesBucket && isBucket(limit))) continue;
      const excess = excessOf(limit, requests);
      if (excess.units > (worst?.units ?? 0)) {
        worst = { ...excess, key, limitName: policy.limitNames[index] };
      }
    }
  }
  return worst;
}

/** If a key changes its plan, the buckets share their level, so a fast one refills a slow one. That has no bound. */
function hasBucketOfOtherPlan({ choice }: Policy, requestsOfKey: readonly AllowedPart[]): boolean {
  return requestsOfKey.some(
    ({ policy }) => policy.choice !== choice && policy.limits.some(isBucket),
  );
}

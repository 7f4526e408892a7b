// How many units each coordination may allow, as docs/measurements/bounds.md states it. Each function describes one
// bound, and lets `judge` compare the allowed requests of a finished run with it.

import { type CompiledLimit, nameOfPart, partOfLimit } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatUnits } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { listFailovers } from "../scenario/faults.ts";
import { sum } from "../world/sums.ts";
import { findCreditExcess, maxTotalDebt } from "./credit-allowance.ts";
import type { GossipBound } from "./gossip-bound.ts";
import { type AllowedPart, accountOf, judge } from "./judge.ts";
import { countSharing, limitInRegion, regionSurplus } from "./node-limits.ts";
import { findExcess } from "./usage-counters.ts";

/** Totals of a run. */
export interface Totals {
  readonly allowedUnits: number;
  readonly idealUnits: number;
  /** By counter, units whose debit is missing in the store because of a failover. */
  readonly lostUnits: ReadonlyMap<string, number>;
  /** How much of `maxOvershoot` moved between nodes that joined or left. A moved share can be spent twice. */
  readonly movedShares?: number;
}

interface FinishedRun extends Totals {
  readonly setup: RunSetup;
  /** The requests that were allowed in normal operation, in order of time. */
  readonly allowed: readonly AllowedPart[];
  /** The units that `onStoreFailure` has allowed. */
  readonly degradedUnits: number;
}

/** Each node applies the limits by its own clock. A single node without faults must allow as much as the ideal. */
export function judgeLocal({ setup, allowed, allowedUnits, idealUnits }: FinishedRun): CheckResult {
  const { nodes, faults, clockSkewMs } = setup.scenario;
  const isAlone = nodes === 1 && faults.length === 0 && clockSkewMs === 0;
  if (isAlone && allowedUnits !== idealUnits) {
    const detail = `one node alone allowed ${formatUnits(allowedUnits)}, the ideal ${formatUnits(idealUnits)}`;
    return { check: "bound", held: false, detail };
  }

  return judge(setup, {
    histories: [allowed],
    excessOf: findExcess,
    scope: isAlone ? "on the single node, as in the ideal" : "on each node",
  });
}

/** While the store is down, each node keeps to the whole limit, or with `onStoreFailure: "share"` to its share. */
export function judgeFallbacks(setup: RunSetup, fallbacks: readonly AllowedPart[]): CheckResult {
  const isShare = setup.configuration.policy.onStoreFailure === "share";

  const excessOf = (wholeLimit: CompiledLimit, requests: readonly AllowedPart[]) => {
    const { node } = requests[0]!;
    const nodes = isShare ? countSharing(setup, node).min : 1;
    const limit = partOfLimit(limitInRegion(setup, wholeLimit, node), 1, nodes);

    // An unused share allows one request of any cost, which could otherwise never pass.
    const largestCost = requests.reduce((max, { cost }) => Math.max(max, cost), 0);
    const oversizedCost = isShare && largestCost > limit.limit ? largestCost : 0;
    return findExcess(limit, requests, oversizedCost);
  };

  const scope = `${isShare ? "in the share of" : "on"} a node without the store`;
  return judge(setup, { histories: [fallbacks], excessOf, scope });
}

/** All nodes together stay within the limits, by the store's clock. Units that a failover lost may be used again. */
export function judgeCentral({ setup, allowed, degradedUnits }: FinishedRun): CheckResult {
  const { onLastServer, onFailedServers } = splitAtFailovers(setup, allowed);
  const lostUnits = sumCosts(allowed) - sumCosts(onLastServer);

  return judge(setup, {
    histories: [onLastServer, ...onFailedServers],
    excessOf: (limit, requests) => findExcess(limit, requests, regionSurplus(setup, limit)),
    scope: `on all nodes together${describeExceptions(lostUnits, degradedUnits)}`,
  });
}

/** Returns the requests that each server of the store knew. A successor starts with those that were replicated. */
function splitAtFailovers({ scenario, startUs }: RunSetup, allowed: readonly AllowedPart[]) {
  const onFailedServers: AllowedPart[][] = [];
  let kept = allowed;
  for (const { keptUs, atUs: failedUs } of listFailovers(scenario.faults, startUs)) {
    onFailedServers.push(kept.filter(({ atUs }) => atUs <= failedUs));
    kept = kept.filter(({ atUs }) => atUs <= keptUs || atUs > failedUs);
  }
  return { onLastServer: kept, onFailedServers };
}

/** The store's decisions keep the bound of "central". Together with those on credit, they keep the bound of credit. */
export function judgeHybrid(run: FinishedRun): CheckResult {
  const { setup, allowed, lostUnits, degradedUnits, movedShares = 0 } = run;
  const policies = new Set(allowed.map(({ policy }) => policy));
  const debts = new Map(Array.from(policies, (policy) => [policy, maxTotalDebt(setup, policy)]));
  const maxDebtOf = ({ policy }: AllowedPart) => debts.get(policy) ?? 0;
  const mayGetCredit = (part: AllowedPart) => maxDebtOf(part) > 0;

  const withoutCredit = allowed.filter((part) => !(part.isOnCredit && mayGetCredit(part)));
  const central = judgeCentral({ ...run, allowed: withoutCredit });
  if (!central.held || withoutCredit.length === allowed.length) return central;

  const { maxOvershoot, minCredit } = setup.configuration.policy;
  const excessOf = (limit: CompiledLimit, requests: readonly AllowedPart[]) => {
    const first = requests[0]!;
    const debt = (1 + movedShares) * maxDebtOf(first);
    const lost = lostUnits.get(nameOfPart(first)) ?? 0;
    const beyond = debt + regionSurplus(setup, limit) + lost;
    return findCreditExcess(limit, requests, { maxOvershoot, beyond });
  };

  const options = minCredit > 0 ? "maxOvershoot and minCredit" : "maxOvershoot";
  const exceptions = describeExceptions(sum(lostUnits.values()), degradedUnits);
  const scope = `on all nodes together, plus ${options}${exceptions}`;
  return judge(setup, { histories: [allowed.filter(mayGetCredit)], excessOf, scope });
}

/** The bound of gossip depends on the traffic, so the verdict also has the excess over the limits themselves. */
export function judgeGossip(run: FinishedRun, bound: GossipBound): CheckResult {
  const { setup, allowed } = run;
  const excesses = listExcessesOverLimits(run);
  const largest = formatUnits(Math.floor(Math.max(0, ...excesses.map(({ units }) => units))));
  const credit = setup.configuration.policy.takesCredit ? " or on credit" : "";

  const verdict = judge(setup, {
    histories: [allowed],
    excessOf: (limit, requests) => bound.findExcess(limit, requests, requests[0]!.policy),
    scope: `on nodes that reach each other, plus units within the lag${credit}; the largest excess was ${largest}`,
  });
  return { ...verdict, excesses };
}

/** Returns for each limit the most units by which any key exceeded it. */
function listExcessesOverLimits({ setup, allowed }: FinishedRun) {
  const largest = new Map<CompiledLimit, number>();
  for (const requests of Map.groupBy(allowed, accountOf).values()) {
    for (const limit of requests[0]!.policy.limits) {
      const { units } = findExcess(limit, requests, regionSurplus(setup, limit));
      largest.set(limit, Math.max(units, largest.get(limit) ?? 0));
    }
  }
  return Array.from(largest, ([{ algorithm, limit, windowUs }, units]) => {
    return { algorithm, limit, windowMs: windowUs / 1_000, units };
  });
}

function describeExceptions(lostUnits: number, degradedUnits: number): string {
  const lost = lostUnits === 0 ? "" : `, plus ${formatUnits(lostUnits)} lost in a failover`;
  if (degradedUnits === 0) return lost;
  return `${lost}; the failure policy allowed ${formatUnits(degradedUnits)} more`;
}

function sumCosts(requests: readonly AllowedPart[]): number {
  return sum(requests.map(({ cost }) => cost));
}

// The bound of credit. With credit, a node allows requests first and pays for them later, so a key can be in debt.
// This file shares no code with the limiter, so that it can check it. These are the formulas of
// docs/reference/bounds.md:
//
//   C  the limit     m  `maxOvershoot`     D  the largest debt of a key: m × C, or `minCredit` × nodes if that is more
//
//   A token bucket with the refill rate r allows at most  C + D + (1 + m) × r × T  in any time T.
//   Windows allow at most  (1 + m) × k × C + D  in k windows in a row.

import type { CompiledLimit, Policy } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { sum } from "../world/sums.ts";
import { countSharing, limitInRegion } from "./node-limits.ts";
import {
  type AllowedRequest,
  type Excess,
  findExcess,
  findExcessOfCounter,
  type UsageCounter,
  windowOf,
} from "./usage-counters.ts";

/** 0.29 × 100 is slightly less than 29. */
const ROUNDING = 1e-9;

/** Returns D for the nodes that share the store of `node`. It is 0 if the policy gets no credit. */
export function maxDebt(setup: RunSetup, policy: Policy, node: number): number {
  const { limits, maxOvershoot, minCredit } = policy;
  if (!limits.every(takesCredit)) return 0;

  // The nodes count each other in the store. A restarted node counts twice for a while, so their number has a range.
  const { min: runningNodes, max: mostNodes } = countSharing(setup, node);
  const smallestLimit = Math.min(...limits.map((limit) => limitInRegion(setup, limit, node).limit));
  const overshoot = maxOvershoot * smallestLimit;

  // The nodes divide the overshoot among them. With less than a unit each, only `minCredit` gives them credit.
  const fewestNodes = canIsolateNode(setup) ? 1 : runningNodes;
  if (minCredit === 0 && overshoot + ROUNDING < fewestNodes) return 0;

  return Math.max(overshoot, Math.min(minCredit, smallestLimit) * mostNodes);
}

/** Like `maxDebt`, for all stores together. If `regions` splits the limits, each region has one. */
export function maxTotalDebt(setup: RunSetup, policy: Policy): number {
  if (!setup.configuration.options.regions) return maxDebt(setup, policy, 0);
  const { regions } = setup.scenario;
  return sum([...new Set(regions)].map((name) => maxDebt(setup, policy, regions.indexOf(name))));
}

/** After a fault or lost messages, a node may take itself for the only one. */
function canIsolateNode({ scenario: { faults, network } }: RunSetup): boolean {
  return faults.length > 0 || network.loss > 0 || network.betweenRegions.loss > 0;
}

/** Repeats the limiter's rule on purpose: if that gave credit to other limits, the check would fail. */
function takesCredit(limit: CompiledLimit): boolean {
  if (limit.soft) return false;
  if (limit.algorithm === "fixed-window") return limit.start !== "first-request";
  return limit.algorithm === "token-bucket" || limit.algorithm === "sliding-window";
}

interface CreditAllowance {
  readonly maxOvershoot: number;
  /** The units beyond the limit that a key gets once: D, and any others that the caller tolerates. */
  readonly oneTimeUnits: number;
}

/** Returns the largest excess of one key over the bound of credit. Requests must be in order of time. */
export function findCreditExcess(
  limit: CompiledLimit,
  requests: readonly AllowedRequest[],
  { maxOvershoot, oneTimeUnits }: CreditAllowance,
): Excess {
  if (limit.algorithm === "token-bucket") {
    const fasterBucket = { ...limit, units: (1 + maxOvershoot) * limit.units };
    return findExcess(fasterBucket, requests, oneTimeUnits);
  }

  // With C = 100, m = 0.25 and D = 25, one window may have 150 units. A sliding window rounds its count up.
  const perWindow = (1 + maxOvershoot) * limit.limit;
  const inOneWindow = findExcess(
    { ...limit, limit: Math.ceil(perWindow + oneTimeUnits) },
    requests,
  );
  if (inOneWindow.units > 0) return inOneWindow;

  // Two windows in a row may have only 275, because they get D once.
  const count = createCarryOverCounter(limit, perWindow, requests[0]?.atUs ?? 0);
  return findExcessOfCounter(count, requests, { capacity: perWindow, allowance: oneTimeUnits });
}

/** Counts the units of the current window, plus those that earlier windows had beyond `perWindow` each. */
function createCarryOverCounter(
  limit: CompiledLimit,
  perWindow: number,
  startUs: number,
): UsageCounter {
  const firstWindow = windowOf(limit, startUs);
  const windowsPerUnit = 1 / perWindow;
  // The usage is kept in windows, like the time, so that the two can be compared.
  // 2.5 means that the units so far use up the first two windows and half of the third.
  let usedWindows = 0;

  return ({ atUs, cost }) => {
    const pastWindows = windowOf(limit, atUs) - firstWindow;
    usedWindows = Math.max(usedWindows, pastWindows) + cost * windowsPerUnit;
    return (usedWindows - pastWindows) / windowsPerUnit;
  };
}

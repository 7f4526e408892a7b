// The units that nodes may allow on credit: docs/measurements/bounds.md. It shares no code with the limiter.

import type { CompiledLimit, Policy } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { sum } from "../world/sums.ts";
import { countSharing, limitInRegion } from "./node-limits.ts";
import { type AllowedRequest, type Excess, findExcess, windowOf } from "./usage-counters.ts";

/** 0.29 × 100 is slightly less than 29. */
const ROUNDING = 1e-9;

/** Returns the units that a key may owe on all nodes that share the store of `node`; 0 if the store must decide. */
export function maxDebt(setup: RunSetup, policy: Policy, node: number): number {
  const { limits, maxOvershoot, minCredit } = policy;
  if (!limits.every(takesCredit)) return 0;

  const { faults, network } = setup.scenario;
  const nodes = countSharing(setup, node);
  const smallest = Math.min(...limits.map((limit) => limitInRegion(setup, limit, node).limit));
  const overshoot = maxOvershoot * smallest;
  // A fault can leave a node alone, with the whole overshoot as its credit.
  const mayBeAlone = faults.length > 0 || network.loss > 0 || network.betweenRegions.loss > 0;
  const fewest = mayBeAlone ? 1 : nodes.min;
  if (minCredit === 0 && overshoot + ROUNDING < fewest) return 0;
  return Math.max(overshoot, Math.min(minCredit, smallest) * nodes.max);
}

/** Like `maxDebt`, for all stores together. If `regions` splits the limits, each region has one. */
export function maxTotalDebt(setup: RunSetup, policy: Policy): number {
  if (!setup.configuration.options.regions) return maxDebt(setup, policy, 0);
  const { regions } = setup.scenario;
  return sum([...new Set(regions)].map((name) => maxDebt(setup, policy, regions.indexOf(name))));
}

function takesCredit(limit: CompiledLimit): boolean {
  if (limit.soft) return false;
  if (limit.algorithm === "fixed-window") return limit.start !== "first-request";
  return limit.algorithm === "token-bucket" || limit.algorithm === "sliding-window";
}

/** Like `findExcess`, at a rate that `maxOvershoot` raises. Consecutive windows get `beyond` only once. */
export function findCreditExcess(
  limit: CompiledLimit,
  requests: readonly AllowedRequest[],
  { maxOvershoot, beyond }: { readonly maxOvershoot: number; readonly beyond: number },
): Excess {
  if (limit.algorithm === "token-bucket") {
    return findExcess({ ...limit, units: (1 + maxOvershoot) * limit.units }, requests, beyond);
  }

  const perWindow = (1 + maxOvershoot) * limit.limit;
  // A sliding window rounds its count up.
  const inOneWindow = findExcess({ ...limit, limit: Math.ceil(perWindow + beyond) }, requests);
  if (inOneWindow.units > 0) return inOneWindow;

  // The bound of several windows is that of a bucket which is refilled at the start of each.
  const bucket = { algorithm: "token-bucket", limit: perWindow, units: perWindow, periodUs: 1 };
  const byWindow = requests.map((request) => ({ ...request, atUs: windowOf(limit, request.atUs) }));
  return findExcess(bucket as CompiledLimit, byWindow, beyond);
}

// How a limit is divided among regions and nodes.

import { type CompiledLimit, partOfLimit } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { sum } from "../world/sums.ts";

/** Returns the limit of a node's region, if `regions` splits it. */
export function limitInRegion(
  { scenario, configuration }: RunSetup,
  limit: CompiledLimit,
  node: number,
): CompiledLimit {
  const weights = configuration.options.regions;
  if (weights === undefined) return limit;
  return partOfLimit(limit, weights[scenario.regions[node]!]!, sum(Object.values(weights)));
}

/**
 * Returns the units by which the regions' shares of a limit exceed the whole. Each share is at least 1, so a limit of 2
 * becomes 3 if it is split between three regions.
 */
export function regionSurplus({ configuration }: RunSetup, { limit }: CompiledLimit): number {
  if (limit === 0) return 0;

  const weights = Object.values(configuration.options.regions ?? {});
  const totalWeight = sum(weights);
  const shares = weights.map((weight) => Math.max(Math.floor((limit * weight) / totalWeight), 1));
  return Math.max(sum(shares) - limit, 0);
}

/** Returns the number of nodes by which a node may divide a limit. A restarted node counts twice for a while. */
export function countSharing({ scenario, configuration }: RunSetup, node: number) {
  const { regions, faults } = scenario;
  const min = regions.filter(
    (region) => !configuration.options.regions || region === regions[node],
  ).length;
  const ended = faults.filter(({ fault }) => fault === "crash" || fault === "restart");
  return { min, max: min + sum(ended.map(({ nodes }) => nodes.length)) };
}

// The part of a limit that applies on one node.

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

/** Returns the number of nodes by which a node may divide a limit. A restarted node counts twice for a while. */
export function countSharing({ scenario, configuration }: RunSetup, node: number) {
  const { regions, faults } = scenario;
  const min = regions.filter(
    (region) => !configuration.options.regions || region === regions[node],
  ).length;
  const ended = faults.filter(({ fault }) => fault === "crash" || fault === "restart");
  return { min, max: min + sum(ended.map(({ nodes }) => nodes.length)) };
}

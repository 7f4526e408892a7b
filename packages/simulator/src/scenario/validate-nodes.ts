// Checks the nodes of a scenario and assigns each to its region.

import type { OptionReader } from "tidegate/validation";
import type { ScenarioNodesOptions } from "./scenario.ts";

export interface CheckedNodes {
  /** Number of nodes; Infinity if the options are invalid. */
  readonly nodes: number;
  /** Region of each node; "" if the scenario has no regions. Empty if the options are invalid. */
  readonly regions: readonly string[];
  readonly clockSkewMs: number;
}

const MAX_NODES = 200;
const MAX_REGIONS = 16;
const DAY_MS = 86_400_000;

export function validateNodes(reader: OptionReader, options: ScenarioNodesOptions): CheckedNodes {
  const unknown = { nodes: Number.POSITIVE_INFINITY, regions: [], clockSkewMs: 0 };
  if (!reader.isObject("nodes", options, ["count", "regions", "clockSkewMs"])) return unknown;
  const skewBounds = { least: 0, most: DAY_MS };
  const clockSkewMs = reader.number("nodes.clockSkewMs", options.clockSkewMs, 0, skewBounds);
  const before = reader.problems.length;
  const regions = assignRegions(reader, options);
  if (reader.problems.length > before) return unknown;
  return { nodes: regions.length, regions, clockSkewMs };
}

/** Returns the region of each node. */
function assignRegions(
  reader: OptionReader,
  { count, regions }: ScenarioNodesOptions,
): readonly string[] {
  if (regions === undefined) {
    const bounds = { least: 1, most: MAX_NODES, whole: true };
    return new Array<string>(reader.number("nodes.count", count, undefined, bounds)).fill("");
  }
  const before = reader.problems.length;
  const assigned = validateRegions(reader, regions);
  if (reader.problems.length > before) return assigned;
  if (assigned.length > MAX_NODES) {
    const wrong = `must have ${MAX_NODES} nodes at most in all, got ${assigned.length}`;
    reader.report("nodes.regions", wrong);
  } else if (count !== undefined && count !== assigned.length) {
    const expected = `left out or ${assigned.length}, the number of nodes in all regions`;
    reader.refuse("nodes.count", expected, count);
  }
  return assigned;
}

function validateRegions(
  reader: OptionReader,
  regions: NonNullable<ScenarioNodesOptions["regions"]>,
): readonly string[] {
  const field = "nodes.regions";
  const isMap = typeof regions === "object" && regions !== null && !Array.isArray(regions);
  const entries = isMap ? Object.entries(regions) : [];
  if (entries.length < 1 || entries.length > MAX_REGIONS) {
    const expected = `an object with the nodes of 1 to ${MAX_REGIONS} regions, such as { eu: 3, us: 2 }`;
    reader.refuse(field, expected, regions);
    return [];
  }
  const bounds = { least: 1, most: MAX_NODES, whole: true };
  return entries.flatMap(([region, count]) => {
    if (region === "" || region.length > 60) {
      reader.report(field, "must have regions with names of 1 to 60 letters");
    }
    const length = reader.number(`${field}.${region}`, count, undefined, bounds);
    return new Array<string>(length).fill(region);
  });
}

// The nodes of a scenario, and their regions.

import { show } from "tidegate/internal/options";
import {
  decimal,
  named,
  optional,
  type Schema,
  type SectionOf,
  section,
  whole,
} from "tidegate-schema";
import { createNameSchema, DAY_MS, type ProblemSink } from "./shared-schemas.ts";

const MAX_NODES = 200;
const MAX_REGIONS = 16;
const REGIONS_EXAMPLE = "{ eu: 3, us: 2 }";

const entries = {
  /** Number of nodes, 1 to 200. Optional if `regions` is set. */
  count: optional(whole(1, MAX_NODES)),
  /** Number of nodes in each region, such as { eu: 3, us: 2 }. The store is in the first region. */
  regions: optional(named(createNameSchema(60), whole(1, MAX_NODES), REGIONS_EXAMPLE)),
  /** Largest difference between a node's clock and the store's, in either direction, at most 1 day. Default 0. */
  clockSkewMs: optional(decimal(0, DAY_MS)),
};

/** The nodes, each with a limiter of its own. */
export type ScenarioNodesOptions = SectionOf<typeof entries>;

export const nodes: Schema<ScenarioNodesOptions> = section(entries, "{ count: 5 }");

/** Returns the region of each node, or "" for each if there are no regions. Undefined if the nodes are invalid. */
export function assignRegions(
  { count, regions }: ScenarioNodesOptions,
  { report, isWrong }: ProblemSink,
): readonly string[] | undefined {
  if (isWrong(["nodes", "regions"])) return undefined;

  const reject = (name: string, expected: string, got: string): undefined => {
    report({ path: ["nodes", name], expected, got });
  };

  if (regions === undefined) {
    if (count === undefined) {
      return reject("count", `a whole number from 1 to ${MAX_NODES}`, "nothing");
    }
    return new Array<string>(count).fill("");
  }

  const sizes = Object.entries(regions);
  if (sizes.length < 1 || sizes.length > MAX_REGIONS) {
    const expected = `a map with the nodes of 1 to ${MAX_REGIONS} regions, such as ${REGIONS_EXAMPLE}`;
    return reject("regions", expected, show(regions));
  }

  const regionByNode = sizes.flatMap(([region, size]) => new Array<string>(size).fill(region));
  const total = regionByNode.length;
  if (total > MAX_NODES) {
    return reject("regions", `a map with at most ${MAX_NODES} nodes in all`, show(total));
  }
  if (count !== undefined && count !== total) {
    return reject("count", `left out or ${total}, the number of nodes in all regions`, show(count));
  }
  return regionByNode;
}

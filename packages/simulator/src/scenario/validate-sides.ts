// Checks a partition between groups of nodes.

import type { OptionReader } from "tidegate/validation";
import type { NetworkPartition } from "../world/simulated-network.ts";
import type { FaultOptions } from "./scenario.ts";
import type { CheckedNodes } from "./validate-nodes.ts";

type SidesOptions = Extract<FaultOptions, { readonly sides: unknown }>;

/** Number and regions of the nodes. */
type Nodes = Pick<CheckedNodes, "nodes" | "regions">;

/** Checks the sides. Returns the partition, and all nodes that are on a side, counted from 0. */
export function validateSides(
  reader: OptionReader,
  field: string,
  { sides, lost, store }: SidesOptions,
  surroundings: Nodes,
): { readonly nodes: readonly number[]; readonly partition: NetworkPartition } {
  const lists = Array.isArray(sides) ? sides.map((side) => nodesOf(side, surroundings)) : [];
  const listed = lists.flatMap((nodes) => nodes ?? []);
  const isRight =
    lists.length >= 2 && !lists.includes(undefined) && new Set(listed).size === listed.length;
  if (!isRight) {
    const expected =
      "a list of at least 2 sides without common nodes, each a region or a list of nodes, such as [[1, 2], [3]]";
    reader.refuse(`${field}.sides`, expected, sides);
  }
  const bounds = { least: 1, most: Math.max(lists.length, 1), whole: true };
  const storeSide = reader.number(`${field}.store`, store, 0, bounds);
  const partition: NetworkPartition = {
    sideOf: surroundings.regions.map((_, node) => {
      const side = lists.findIndex((nodes) => nodes?.includes(node));
      return side === -1 ? undefined : side;
    }),
    storeSide: storeSide === 0 ? undefined : storeSide - 1,
    lost: reader.word(`${field}.lost`, lost, "both", ["both", "forward", "back"]),
  };
  return { nodes: listed, partition };
}

/** Returns the nodes of a side, counted from 0, or undefined if the side is invalid. */
function nodesOf(side: unknown, { nodes: count, regions }: Nodes): readonly number[] | undefined {
  if (typeof side === "string") {
    const nodes = [...regions.keys()].filter((node) => regions[node] === side);
    const isKnown = nodes.length > 0 || !Number.isFinite(count);
    return side === "" || !isKnown ? undefined : nodes;
  }
  return nodesIn(side, count);
}

/** Converts a list of nodes that count from 1. Returns undefined if it is empty or invalid. */
export function nodesIn(list: unknown, count: number): readonly number[] | undefined {
  const isNode = (node: unknown) => Number.isInteger(node) && Number(node) >= 1;
  if (!Array.isArray(list) || list.length === 0) return undefined;
  return list.every((node) => isNode(node) && node <= count)
    ? list.map((node) => node - 1)
    : undefined;
}

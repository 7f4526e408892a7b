// Completes the faults of a scenario, which fault-options.ts declares: checks their times and nodes, and fills in their
// defaults. Two faults of one kind must not overlap on a node, because only one could apply.
//
// Users count nodes from 1, and so do `sides` and `storeSide`, which reports show. `CheckedFault.nodes` has indexes,
// which count from 0. The context has one entry in `regions` for each node, or no `regions` if the nodes are invalid.

import { show, validateNumber } from "tidegate/internal/options";
import { attempt, below, type OutputOf, type ReportProblem } from "tidegate-schema";
import { type betweenNodes, type FaultOptions, SIDES } from "./fault-options.ts";
import type { NetworkOptions } from "./network.ts";
import { type ScenarioContext, toUs } from "./shared-schemas.ts";

/** The options that only some kinds of faults have. */
export interface FaultDetails {
  /** Partition between nodes: the nodes on each side, counted from 1. */
  readonly sides?: readonly (readonly number[])[];
  /** Partition between nodes: the side of the store, counted from 1. Absent if all nodes reach the store. */
  readonly storeSide?: number;
  /**
   * Partition: the direction in which messages are lost. Between nodes, "forward" is from a side to a later one and
   * "back" to an earlier one. Between nodes and the store, "questions" go to the store and "answers" come from it.
   */
  readonly lost?: "both" | "forward" | "back" | "questions" | "answers";
  /** Store fault: the store came back empty. */
  readonly forgets?: true;
  /** Store fault: a replica took over that lacked the writes of the last `losesMs` before the fault. */
  readonly losesMs?: number;
  /** Stop or crash of `churn`: whether the node starts again with its files. */
  readonly keepsFiles?: boolean;
  /** Network fault: the options that changed. */
  readonly network?: NetworkOptions;
  /** Clock step: how far the clock jumped; negative is back. */
  readonly stepMs?: number;
}

/** A fault with its defaults. If it has no duration, `untilUs` equals `atUs`. */
export interface CheckedFault extends FaultDetails {
  readonly fault: FaultOptions["fault"];
  readonly atUs: number;
  readonly untilUs: number;
  /** Affected nodes, counted from 0. Empty for faults of the store or the whole network. */
  readonly nodes: readonly number[];
}

/** Checks the faults against the rest of the scenario and each other, and fills in their defaults. */
export function completeFaults(faults: readonly FaultOptions[], context: ScenarioContext) {
  const checked: CheckedFault[] = [];
  for (const [index, options] of faults.entries()) {
    const report: ReportProblem = (problem) => context.report(below(["faults", index], problem));
    const completed = completeFault(options, { ...context, report });

    const earlier = checked.findIndex((other) => doOverlap(completed, other));
    if (earlier !== -1) {
      report({ path: [], wrong: `must not overlap faults[${earlier}], a fault of the same kind` });
    }
    checked.push(completed);
  }
  return checked;
}

function completeFault(options: FaultOptions, context: ScenarioContext): CheckedFault {
  const atUs = toUs(options.at);
  if (atUs >= context.durationUs) {
    const expected = `before the end of the scenario at ${context.durationUs / 1_000} ms`;
    context.report({ path: ["at"], expected, got: show(options.at) });
  }

  const untilUs = atUs + ("for" in options ? toUs(options.for) : 0);
  return { fault: options.fault, atUs, untilUs, nodes: [], ...completeDetails(options, context) };
}

function completeDetails(options: FaultOptions, context: ScenarioContext): Partial<CheckedFault> {
  switch (options.fault) {
    case "store-refuses":
    case "store-hangs":
    case "store-freezes":
      return completeOutage(options, context);
    case "network": {
      const { fault, at, for: _, ...network } = options;
      return { network };
    }
    case "partition": {
      const affected =
        "sides" in options ? completeSides(options, context) : completeNodes(options, context);
      return { ...affected, lost: options.lost ?? "both" };
    }
    case "clock-step":
      return { ...completeNodes(options, context), stepMs: options.stepMs };
    default:
      return completeNodes(options, context);
  }
}

function completeOutage(
  { fault, forgets, loses }: Extract<FaultOptions, { fault: `store-${string}` }>,
  { report }: ScenarioContext,
): FaultDetails {
  if (loses === undefined) return forgets ? { forgets } : {};

  const reject = (why: string) =>
    report({ path: ["loses"], expected: `left out ${why}`, got: show(loses) });
  if (forgets) {
    reject("if forgets is true, because all data is lost");
  } else if (fault === "store-freezes") {
    reject("for store-freezes, because a frozen store loses no data");
  }
  return { losesMs: toUs(loses) / 1_000 };
}

function toIndex(nodeNumber: number): number {
  return nodeNumber - 1;
}

/** Whether a list has only nodes of the scenario, counted from 1, and none of them twice. */
function areValidNodes(nodes: readonly number[], { regions }: ScenarioContext): boolean {
  const nodeCount = regions?.length ?? Number.POSITIVE_INFINITY;
  const isNode = (node: number) => Number.isInteger(node) && node >= 1 && node <= nodeCount;
  return nodes.every(isNode) && new Set(nodes).size === nodes.length;
}

/** Returns the affected nodes, counted from 0. The default is all. */
function completeNodes(
  { nodes }: { readonly nodes?: readonly number[] },
  context: ScenarioContext,
) {
  const { regions, report } = context;
  if (nodes !== undefined && (nodes.length === 0 || !areValidNodes(nodes, context))) {
    const expected = `a list of nodes from 1 ${regions ? `to ${regions.length}` : "on"}`;
    report({ path: ["nodes"], expected, got: show(nodes) });
  }
  return { nodes: nodes?.map(toIndex) ?? [...(regions ?? []).keys()] };
}

/** Returns the sides as lists of nodes, and all nodes that are on a side. */
function completeSides(options: OutputOf<typeof betweenNodes>, context: ScenarioContext) {
  const { sides, store } = options;
  const nodesBySide = sides.map((side) =>
    typeof side === "string" ? listNodesIn(side, context) : side,
  );
  if (!areValidSides(nodesBySide, context)) {
    context.report({ path: ["sides"], expected: SIDES, got: show(sides) });
  }

  const partition = {
    nodes: nodesBySide.flat().map(toIndex),
    sides: nodesBySide.map((side) => side.toSorted((a, b) => a - b)),
  };
  if (store === undefined) return partition;

  const bounds = { min: 1, max: Math.max(sides.length, 1), whole: true };
  attempt(() => validateNumber("store", store, bounds), context.report);
  return { ...partition, storeSide: store };
}

/** Returns the nodes of a region, counted from 1. */
function listNodesIn(name: string, { regions = [] }: ScenarioContext): number[] {
  return regions.flatMap((region, index) => (region === name ? index + 1 : []));
}

function areValidSides(sides: readonly (readonly number[])[], context: ScenarioContext): boolean {
  // If the scenario's nodes are invalid, the size of a region is unknown.
  const { regions = [] } = context;
  const hasEmptySide = regions.length > 0 && sides.some((side) => side.length === 0);
  return sides.length >= 2 && !hasEmptySide && areValidNodes(sides.flat(), context);
}

/** All outages of the store are of one kind. */
function kindOf({ fault }: CheckedFault): string {
  return fault.startsWith("store-") ? "store" : fault;
}

function doOverlap(a: CheckedFault, b: CheckedFault): boolean {
  // Several partitions between nodes can apply at once.
  if (a.sides || b.sides) return false;

  const affectsAll = a.nodes.length === 0;
  const shareNodes = affectsAll || a.nodes.some((node) => b.nodes.includes(node));
  const shareTime = a.atUs < b.untilUs && b.atUs < a.untilUs;
  return kindOf(a) === kindOf(b) && shareNodes && shareTime;
}

/** Returns the store's failovers in order. Each loses the writes after `keptUs`, up to `atUs`, in virtual time. */
export function listFailovers(faults: readonly CheckedFault[], startUs: number) {
  const failovers = faults.flatMap(({ atUs, losesMs }) => {
    if (losesMs === undefined) return [];
    return { atUs: startUs + atUs, keptUs: startUs + atUs - 1_000 * losesMs };
  });
  return failovers.sort((a, b) => a.atUs - b.atUs);
}

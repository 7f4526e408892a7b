// The faults of a scenario. Two faults of one kind must not overlap on a node: only one could apply.

import { show, validateNumber } from "tidegate/internal/options";
import {
  attempt,
  below,
  decimal,
  type Entries,
  either,
  flag,
  list,
  type OutputOf,
  optional,
  type ReportProblem,
  section,
  variant,
  word,
} from "tidegate-schema";
import {
  anyNumber,
  createNameSchema,
  DAY_MS,
  instant,
  nodeList,
  type ScenarioFrame,
  span,
  toUs,
} from "./shared-schemas.ts";
import { type NetworkOptions, networkEntries } from "./network.ts";

const EXAMPLE = "{ fault: crash, at: 5s, for: 2s }";
const SIDES =
  "a list of at least 2 sides without common nodes, each a region or a list of nodes, such as [[1, 2], [3]]";

function kind<const Name extends string, E extends Entries>(name: Name, entries: E) {
  return section({ fault: word([name]), at: instant, ...entries }, EXAMPLE);
}

const nodes = optional(nodeList);
const outage = {
  for: span,
  /** The store comes back empty. */
  forgets: optional(flag),
  /** A failover to a replica that lacks the last writes: "500ms" loses the last half second before the fault. */
  loses: optional(span),
};

const betweenNodes = kind("partition", {
  for: span,
  /** Each a list of nodes or a region, such as [[1, 2], [3]] or ["eu", "us"]. Nodes on no side reach all others. */
  sides: list(either(Array.isArray, nodeList, createNameSchema(60)), SIDES),
  /** "forward" loses only messages to a later side in the list, "back" those to an earlier one. Default "both". */
  lost: optional(word(["both", "forward", "back"])),
  /** Number of the side that the store is on, from 1. By default all nodes reach the store. */
  store: optional(anyNumber),
});

const KINDS = {
  "store-refuses": kind("store-refuses", outage),
  "store-hangs": kind("store-hangs", outage),
  "store-freezes": kind("store-freezes", outage),
  crash: kind("crash", { for: span, nodes }),
  pause: kind("pause", { for: span, nodes }),
  partition: kind("partition", {
    for: span,
    nodes,
    /** The lost messages: "questions" to the store, "answers" from it, or "both" (default). */
    lost: optional(word(["both", "questions", "answers"])),
  }),
  network: kind("network", { for: span, ...networkEntries }),
  restart: kind("restart", { nodes }),
  reload: kind("reload", { nodes }),
  "clock-step": kind("clock-step", { nodes, stepMs: decimal(-DAY_MS, DAY_MS) }),
};

const hasSides = (input: unknown) =>
  Object(input).fault === "partition" && "sides" in Object(input);

export const fault = either(hasSides, betweenNodes, variant("fault", KINDS, EXAMPLE));

/**
 * A fault that starts `at` a time since the start of the scenario, and lasts `for` a duration. `nodes` count from 1;
 * the default is all. Two faults of one kind must not overlap on a node, except partitions with `sides`.
 * - "store-refuses": the store rejects every call at once.
 * - "store-hangs": the store accepts calls, but neither executes nor answers them.
 * - "store-freezes": the store executes and answers the calls when the fault ends. It takes no `loses`.
 * - "crash": nodes lose their memory, and start again when the fault ends.
 * - "pause": nodes freeze, and continue with their memory when the fault ends.
 * - "partition": messages between `nodes` and the store are lost, or those between `sides`.
 * - "network": the given options replace those of the scenario until the fault ends.
 * - "restart": new nodes replace the old ones, which shut down gracefully, as in a rolling deployment.
 * - "reload": nodes apply the same policy again, as after a change of the configuration file.
 * - "clock-step": the clocks of nodes jump by `stepMs`, back if it is negative, and stay there.
 * @useDeclaredType
 */
export type FaultOptions = OutputOf<typeof fault>;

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
export function completeFaults(faults: readonly FaultOptions[], frame: ScenarioFrame) {
  const done: CheckedFault[] = [];
  for (const [index, options] of faults.entries()) {
    const report: ReportProblem = (problem) => frame.report(below(["faults", index], problem));
    const completed = completeFault(options, { ...frame, report });
    const before = done.findIndex((other) => doOverlap(completed, other));
    if (before !== -1)
      report({ path: [], wrong: `must not overlap faults[${before}], a fault of the same kind` });
    done.push(completed);
  }
  return done;
}

function completeFault(options: FaultOptions, frame: ScenarioFrame): CheckedFault {
  const atUs = toUs(options.at);
  if (atUs >= frame.durationUs) {
    const expected = `before the end of the scenario at ${frame.durationUs / 1_000} ms`;
    frame.report({ path: ["at"], expected, got: show(options.at) });
  }
  const untilUs = atUs + ("for" in options ? toUs(options.for) : 0);
  return { fault: options.fault, atUs, untilUs, nodes: [], ...validateDetails(options, frame) };
}

function validateDetails(options: FaultOptions, frame: ScenarioFrame): Partial<CheckedFault> {
  switch (options.fault) {
    case "store-refuses":
    case "store-hangs":
    case "store-freezes": {
      const { fault, forgets, loses } = options;
      if (loses === undefined) return forgets ? { forgets } : {};
      const reject = (why: string) =>
        frame.report({ path: ["loses"], expected: `left out ${why}`, got: show(loses) });
      if (forgets) reject("if forgets is true, because all data is lost");
      else if (fault === "store-freezes")
        reject("for store-freezes, because a frozen store loses no data");
      return { losesMs: toUs(loses) / 1_000 };
    }
    case "network": {
      const { fault, at, for: _, ...network } = options;
      return { network };
    }
    case "partition": {
      const parts = "sides" in options ? divide(options, frame) : select(options, frame);
      return { ...parts, lost: options.lost ?? "both" };
    }
    case "clock-step":
      return { ...select(options, frame), stepMs: options.stepMs };
    default:
      return select(options, frame);
  }
}

/** Whether a list has only nodes of the scenario, counted from 1, and none of them twice. */
function areNodes(nodes: readonly number[], { regions }: ScenarioFrame): boolean {
  const max = regions?.length ?? Number.POSITIVE_INFINITY;
  const isNode = (node: number) => Number.isInteger(node) && node >= 1 && node <= max;
  return nodes.every(isNode) && new Set(nodes).size === nodes.length;
}

function select({ nodes }: { readonly nodes?: readonly number[] }, frame: ScenarioFrame) {
  const { regions, report } = frame;
  if (nodes !== undefined && (nodes.length === 0 || !areNodes(nodes, frame))) {
    const expected = `a list of nodes from 1 ${regions ? `to ${regions.length}` : "on"}`;
    report({ path: ["nodes"], expected, got: show(nodes) });
  }
  return { nodes: nodes?.map((node) => node - 1) ?? [...(regions ?? []).keys()] };
}

/** Returns the sides as lists of nodes, and all nodes that are on a side. */
function divide(options: OutputOf<typeof betweenNodes>, frame: ScenarioFrame) {
  const { sides, store } = options;
  const { regions = [], report } = frame;
  const lists = sides.map((side) =>
    typeof side === "string"
      ? regions.flatMap((region, node) => (region === side ? node + 1 : []))
      : side,
  );
  const hasEmpty = regions.length > 0 && lists.some((nodes) => nodes.length === 0);
  if (lists.length < 2 || hasEmpty || !areNodes(lists.flat(), frame))
    report({ path: ["sides"], expected: SIDES, got: show(sides) });
  const bounds = { min: 1, max: Math.max(lists.length, 1), whole: true };
  const divided = {
    nodes: lists.flat().map((node) => node - 1),
    sides: lists.map((nodes) => nodes.toSorted((one, other) => one - other)),
  };
  if (store === undefined) return divided;
  attempt(() => validateNumber("store", store, bounds), report);
  return { ...divided, storeSide: store };
}

function doOverlap(one: CheckedFault, other: CheckedFault): boolean {
  if (one.sides || other.sides) return false;
  const kindOf = ({ fault }: CheckedFault) => (fault.startsWith("store-") ? "store" : fault);
  const shareNodes = one.nodes.length === 0 || one.nodes.some((node) => other.nodes.includes(node));
  const shareTime = one.atUs < other.untilUs && other.atUs < one.untilUs;
  return kindOf(one) === kindOf(other) && shareNodes && shareTime;
}

/** Returns the store's failovers in order. Each loses the writes after `keptUs`, up to `atUs`, in virtual time. */
export function listFailovers(faults: readonly CheckedFault[], startUs: number) {
  return faults
    .filter(({ losesMs }) => losesMs !== undefined)
    .map(({ atUs, losesMs }) => ({
      atUs: startUs + atUs,
      keptUs: startUs + atUs - 1_000 * losesMs!,
    }))
    .sort((one, other) => one.atUs - other.atUs);
}

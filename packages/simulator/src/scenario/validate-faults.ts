// Checks the faults of a scenario. Two faults of one kind must not overlap on a node: only one could apply.

import type { OptionReader } from "tidegate/validation";
import type { Cut, NetworkPartition } from "../world/simulated-network.ts";
import type { FaultOptions, FaultTime, NetworkOptions } from "./scenario.ts";
import { NETWORK_OPTIONS, validateNetworkOptions } from "./validate-network.ts";
import type { CheckedNodes } from "./validate-nodes.ts";
import { nodesIn, validateSides } from "./validate-sides.ts";

/** Time and nodes of a fault. */
interface CheckedTime {
  readonly atUs: number;
  /** End of the fault; equal to `atUs` if it has no duration. */
  readonly untilUs: number;
  /** Affected nodes, counted from 0. */
  readonly nodes: readonly number[];
}

/** An outage of the store. */
export interface StoreFault extends CheckedTime {
  readonly fault: "store-refuses" | "store-hangs" | "store-freezes";
  readonly forgets: boolean;
  /** A failover loses the writes of this long before `atUs`; 0 without a failover. */
  readonly losesUs: number;
}

export type CheckedFault = CheckedTime &
  (
    | Omit<StoreFault, keyof CheckedTime>
    | { readonly fault: "crash" | "pause" | "restart" | "reload" }
    | { readonly fault: "partition"; readonly lost: Cut }
    | { readonly fault: "partition"; readonly partition: NetworkPartition }
    | { readonly fault: "network"; readonly network: NetworkOptions }
    | { readonly fault: "clock-step"; readonly stepMs: number }
  );

type StoreOptions = Extract<FaultOptions, { readonly fault: StoreFault["fault"] }>;

const STORE_OPTIONS = ["for", "forgets", "loses"];
/** The options of each fault, except `fault` and `at`. A fault without `for` has no duration. */
const OWN_OPTIONS: Readonly<Record<FaultOptions["fault"], readonly string[]>> = {
  "store-refuses": STORE_OPTIONS,
  "store-hangs": STORE_OPTIONS,
  "store-freezes": STORE_OPTIONS,
  crash: ["for", "nodes"],
  pause: ["for", "nodes"],
  partition: ["for", "nodes", "lost"],
  network: ["for", ...NETWORK_OPTIONS],
  restart: ["nodes"],
  reload: ["nodes"],
  "clock-step": ["nodes", "stepMs"],
};
const SIDES_OPTIONS = ["for", "sides", "lost", "store"];
const FAULTS = Object.keys(OWN_OPTIONS);
const CUTS: readonly Cut[] = ["both", "questions", "answers"];
const MAX_FAULTS = 1_000;
const DAY_MS = 86_400_000;

/** The parts of the scenario that faults refer to. */
export interface FaultSurroundings extends Pick<CheckedNodes, "nodes" | "regions"> {
  readonly durationUs: number;
}

export function validateFaults(
  reader: OptionReader,
  faults: unknown,
  surroundings: FaultSurroundings,
): CheckedFault[] {
  if (faults === undefined) return [];
  if (!Array.isArray(faults) || faults.length > MAX_FAULTS) {
    const expected = `a list of at most ${MAX_FAULTS} faults`;
    reader.refuse("faults", expected, faults);
    return [];
  }
  const checked = faults.map((fault, index) => {
    return validateFault(reader, `faults[${index}]`, fault as FaultOptions, surroundings);
  });
  reportOverlaps(reader, checked);
  return checked.filter((fault) => fault !== undefined);
}

function validateFault(
  reader: OptionReader,
  field: string,
  options: FaultOptions,
  surroundings: FaultSurroundings,
): CheckedFault | undefined {
  const { durationUs, nodes: count } = surroundings;
  const fault = options?.fault ?? "crash";
  if (reader.word(`${field}.fault`, fault, "crash", FAULTS) !== fault) return undefined;
  const own = fault === "partition" && "sides" in options ? SIDES_OPTIONS : OWN_OPTIONS[fault];
  if (!reader.isObject(field, options, ["fault", "at", ...own])) return undefined;
  if (options.fault !== fault) {
    const expected = `one of ${FAULTS.join(", ")}`;
    reader.refuse(`${field}.fault`, expected, undefined);
    return undefined;
  }
  const atUs = reader.instantUs(`${field}.at`, options.at);
  if (atUs >= durationUs) {
    const expected = `before the end of the scenario at ${durationUs / 1_000} ms`;
    reader.refuse(`${field}.at`, expected, options.at);
  }
  const lastsUs = own.includes("for")
    ? reader.durationUs(`${field}.for`, (options as FaultTime).for)
    : 0;
  const time = { atUs, untilUs: atUs + lastsUs };
  if (options.fault === "partition" && "sides" in options) {
    return { fault: "partition", ...time, ...validateSides(reader, field, options, surroundings) };
  }
  const nodes = own.includes("nodes")
    ? validateNodes(reader, `${field}.nodes`, (options as { nodes?: unknown }).nodes, count)
    : [];
  return { ...time, nodes, ...validateOwn(reader, field, options) };
}

function validateOwn(reader: OptionReader, field: string, options: FaultOptions) {
  const { fault } = options;
  switch (fault) {
    case "crash":
    case "pause":
    case "restart":
    case "reload":
      return { fault };
    case "partition":
      return { fault, lost: reader.word(`${field}.lost`, options.lost, "both", CUTS) };
    case "network":
      return { fault, network: validateNetworkOptions(reader, field, options) };
    case "clock-step": {
      const bounds = { least: -DAY_MS, most: DAY_MS };
      return { fault, stepMs: reader.number(`${field}.stepMs`, options.stepMs, undefined, bounds) };
    }
    default:
      return { fault, ...validateReturn(reader, field, options) };
  }
}

/** Checks the options for the store's data after an outage. */
function validateReturn(
  reader: OptionReader,
  field: string,
  { fault, forgets, loses }: StoreOptions,
): Pick<StoreFault, "forgets" | "losesUs"> {
  const isEmpty = reader.flag(`${field}.forgets`, forgets);
  const losesUs = reader.durationUs(`${field}.loses`, loses, 0);
  const refuse = (why: string) => reader.refuse(`${field}.loses`, `left out ${why}`, loses);
  if (loses !== undefined && isEmpty) refuse("if forgets is true, because all data is lost");
  else if (loses !== undefined && fault === "store-freezes") {
    refuse("for store-freezes, because a frozen store loses no data");
  }
  return { forgets: isEmpty, losesUs };
}

/** Returns the store's failovers in order. Each loses the writes after `keptUs`, up to `atUs`, in virtual time. */
export function failoversOf(faults: readonly CheckedFault[], startUs: number) {
  return faults
    .filter((fault): fault is StoreFault => "losesUs" in fault && fault.losesUs > 0)
    .map(({ atUs, losesUs }) => ({ atUs: startUs + atUs, keptUs: startUs + atUs - losesUs }))
    .sort((one, other) => one.atUs - other.atUs);
}

function validateNodes(
  reader: OptionReader,
  field: string,
  value: unknown,
  count: number,
): readonly number[] {
  const all = Number.isFinite(count) ? count : 0;
  if (value === undefined) return Array.from({ length: all }, (_, index) => index);
  const nodes = nodesIn(value, count);
  if (nodes !== undefined && new Set(nodes).size === nodes.length) return nodes;
  const known = Number.isFinite(count) ? `to ${count}` : "on";
  reader.refuse(field, `a list of nodes from 1 ${known}`, value);
  return [];
}

function reportOverlaps(reader: OptionReader, faults: readonly (CheckedFault | undefined)[]): void {
  faults.forEach((fault, index) => {
    const before = faults.slice(0, index).findIndex((other) => {
      return fault !== undefined && other !== undefined && doOverlap(fault, other);
    });
    if (before === -1) return;
    const wrong = `must not overlap faults[${before}], a fault of the same kind`;
    reader.report(`faults[${index}]`, wrong);
  });
}

function doOverlap(one: CheckedFault, other: CheckedFault): boolean {
  // Partitions with sides may overlap.
  if ("partition" in one || "partition" in other) return false;
  const kind = ({ fault }: CheckedFault) => (fault.startsWith("store-") ? "store" : fault);
  const shareNodes = one.nodes.length === 0 || one.nodes.some((node) => other.nodes.includes(node));
  const shareTime = one.atUs < other.untilUs && other.atUs < one.untilUs;
  return kind(one) === kind(other) && shareNodes && shareTime;
}

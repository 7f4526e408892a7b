// The kinds of faults that a scenario can inject, as users write them. faults.ts checks them against each other.

import {
  decimal,
  type Entries,
  either,
  flag,
  list,
  type OutputOf,
  optional,
  section,
  variant,
  word,
} from "tidegate-schema";
import { networkEntries } from "./network.ts";
import { anyNumber, createNameSchema, DAY_MS, instant, nodeList, span } from "./shared-schemas.ts";

const EXAMPLE = "{ fault: crash, at: 5s, for: 2s }";
export const SIDES =
  "a list of at least 2 sides without common nodes, each a region or a list of nodes, such as [[1, 2], [3]]";

function faultSection<const Name extends string, E extends Entries>(name: Name, entries: E) {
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

export const betweenNodes = faultSection("partition", {
  for: span,
  /** Each a list of nodes or a region, such as [[1, 2], [3]] or ["eu", "us"]. Nodes on no side reach all others. */
  sides: list(either(Array.isArray, nodeList, createNameSchema(60)), SIDES),
  /** "forward" loses only messages to a later side in the list, "back" those to an earlier one. Default "both". */
  lost: optional(word(["both", "forward", "back"])),
  /** Number of the side that the store is on, from 1. By default all nodes reach the store. */
  store: optional(anyNumber),
});

const SECTIONS = {
  "store-refuses": faultSection("store-refuses", outage),
  "store-hangs": faultSection("store-hangs", outage),
  "store-freezes": faultSection("store-freezes", outage),
  crash: faultSection("crash", { for: span, nodes }),
  pause: faultSection("pause", { for: span, nodes }),
  partition: faultSection("partition", {
    for: span,
    nodes,
    /** The lost messages: "questions" to the store, "answers" from it, or "both" (default). */
    lost: optional(word(["both", "questions", "answers"])),
  }),
  network: faultSection("network", { for: span, ...networkEntries }),
  restart: faultSection("restart", { nodes }),
  reload: faultSection("reload", { nodes }),
  "clock-step": faultSection("clock-step", { nodes, stepMs: decimal(-DAY_MS, DAY_MS) }),
};

/** Two kinds of fault have the name "partition". Only the one between nodes has `sides`. */
function hasSides(input: unknown): boolean {
  if (typeof input !== "object" || input === null) return false;
  return "fault" in input && input.fault === "partition" && "sides" in input;
}

export const fault = either(hasSides, betweenNodes, variant("fault", SECTIONS, EXAMPLE));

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

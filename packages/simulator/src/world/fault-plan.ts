// Schedules the faults of a scenario in virtual time. scenario/fault-options.ts describes each kind.

import type { CheckedFault } from "../scenario/faults.ts";
import { completeNetwork } from "../scenario/network.ts";
import type { Cut, NetworkPartition, SimulatedNetwork } from "./simulated-network.ts";
import type { Recovery, SimulatedStore } from "./simulated-store.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The faults that a node can suffer. */
export interface FaultyNode {
  crash(): void;
  /** A graceful shutdown. Only `churn` plans it, which needs nodes with gossip. */
  stop?(): void;
  restart(options: { readonly keepsFiles: boolean }): void;
  redeploy(): void;
  reload(): void;
  pause(): void;
  resume(): void;
  stepClock(stepUs: number): void;
}

interface FaultTargets {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  /** One store, or one for each region. */
  readonly stores: readonly SimulatedStore[];
  readonly nodes: readonly FaultyNode[];
}

interface FaultEffect {
  readonly begin: () => void;
  /** Absent if the fault has no duration. */
  readonly end?: () => void;
}

/** @param startUs the start of the traffic, from which the times of the faults count. */
export function planFaults(
  faults: readonly CheckedFault[],
  targets: FaultTargets,
  startUs: number,
): void {
  // Events of the same time run in the order of their planning. If a fault begins just as another one ends, the earlier
  // must be planned first, or its end would undo the later.
  const byStart = faults.toSorted((a, b) => a.atUs - b.atUs);

  for (const fault of byStart) {
    const { begin, end } = createEffect(fault, targets);
    targets.time.at(startUs + fault.atUs, begin);
    if (end !== undefined) targets.time.at(startUs + fault.untilUs, end);
  }
}

function createEffect(fault: CheckedFault, { network, stores, nodes }: FaultTargets): FaultEffect {
  const { fault: kind, keepsFiles = false, stepMs = 0 } = fault;
  const onEachStore = (action: (store: SimulatedStore) => void) => () => {
    for (const store of stores) action(store);
  };
  const onEachNode = (action: (node: FaultyNode) => void) => () => {
    for (const index of fault.nodes) action(nodes[index]!);
  };
  const restart = onEachNode((node) => node.restart({ keepsFiles }));

  switch (kind) {
    case "store-refuses":
    case "store-hangs":
    case "store-freezes":
      return {
        begin: onEachStore((store) => store.beginOutage(kind)),
        end: onEachStore((store) => store.endOutage(recoveryOf(fault))),
      };
    case "crash":
      return { begin: onEachNode((node) => node.crash()), end: restart };
    case "pause":
      return {
        begin: onEachNode((node) => node.pause()),
        end: onEachNode((node) => node.resume()),
      };
    case "restart":
      // Only the restarts of `churn` have a duration, for which the node is down.
      if (fault.untilUs === fault.atUs) return { begin: onEachNode((node) => node.redeploy()) };
      return { begin: onEachNode((node) => node.stop?.()), end: restart };
    case "reload":
      return { begin: onEachNode((node) => node.reload()) };
    case "clock-step":
      return { begin: onEachNode((node) => node.stepClock(stepMs * 1_000)) };
    case "partition":
      return fault.sides ? separateSides(fault, network) : cutOffFromStore(fault, network);
    case "network":
      return degradeNetwork(fault, network);
  }
}

function recoveryOf({ forgets, losesMs }: CheckedFault): Recovery {
  if (losesMs !== undefined) return "replica";
  return forgets ? "empty" : "unchanged";
}

function separateSides(
  { sides = [], storeSide, lost }: CheckedFault,
  network: SimulatedNetwork,
): FaultEffect {
  // A fault numbers nodes and sides from 1, the network from 0.
  const sideOf: number[] = [];
  for (const [side, nodes] of sides.entries()) {
    for (const node of nodes) sideOf[node - 1] = side;
  }
  const partition: NetworkPartition = {
    sideOf,
    storeSide: storeSide === undefined ? undefined : storeSide - 1,
    lost: lost === "forward" || lost === "back" ? lost : "both",
  };

  return {
    begin: () => network.partitions.add(partition),
    end: () => network.partitions.delete(partition),
  };
}

function cutOffFromStore({ nodes, lost }: CheckedFault, network: SimulatedNetwork): FaultEffect {
  return {
    begin() {
      for (const node of nodes) network.cuts.set(node, toCut(lost));
    },
    end() {
      for (const node of nodes) network.cuts.delete(node);
    },
  };
}

function toCut(lost: CheckedFault["lost"]): Cut {
  if (lost === "questions") return "request";
  return lost === "answers" ? "response" : "both";
}

function degradeNetwork(fault: CheckedFault, network: SimulatedNetwork): FaultEffect {
  const normal = network.options;
  return {
    begin() {
      network.options = completeNetwork(normal, fault.network);
    },
    end() {
      network.options = normal;
    },
  };
}

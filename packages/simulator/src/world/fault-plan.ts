// Schedules the faults of a scenario in virtual time.

import type { CheckedFault } from "../scenario/faults.ts";
import { completeNetwork } from "../scenario/network.ts";
import type { Cut, NetworkPartition, SimulatedNetwork } from "./simulated-network.ts";
import type { SimulatedNode } from "./simulated-node.ts";
import type { Return, SimulatedStore } from "./simulated-store.ts";
import type { VirtualTime } from "./virtual-time.ts";

type FaultyNode = Pick<
  SimulatedNode,
  "crash" | "restart" | "pause" | "resume" | "redeploy" | "reload" | "step"
> &
  Partial<Pick<SimulatedNode, "stop">>;

/** The parts of a simulation that faults act on. */
export interface Victims {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  /** One store, or one for each region. */
  readonly stores: readonly SimulatedStore[];
  readonly nodes: readonly FaultyNode[];
}

/** Schedules all faults. `startUs` is the start of the traffic. */
export function planFaults(
  faults: readonly CheckedFault[],
  victims: Victims,
  startUs: number,
): void {
  const { time } = victims;
  for (const fault of faults) {
    const { begin, end } = createEffect(fault, victims);
    time.at(startUs + fault.atUs, begin);
    if (end !== undefined) time.at(startUs + fault.untilUs, end);
  }
}

interface Effect {
  readonly begin: () => void;
  readonly end?: () => void;
}

function createEffect(fault: CheckedFault, { network, stores, nodes }: Victims): Effect {
  const all = (action: (node: FaultyNode) => void) => () => {
    for (const index of fault.nodes) action(nodes[index]!);
  };
  const restart = all((node) => node.restart(fault.keepsFiles));
  switch (fault.fault) {
    case "store-refuses":
    case "store-hangs":
    case "store-freezes": {
      const absence = fault.fault;
      return {
        begin: () => {
          for (const store of stores) store.leave(absence);
        },
        end: () => {
          for (const store of stores) store.comeBack(returnOf(fault));
        },
      };
    }
    case "crash":
      return { begin: all((node) => node.crash()), end: restart };
    case "pause":
      return { begin: all((node) => node.pause()), end: all((node) => node.resume()) };
    case "restart":
      if (fault.untilUs === fault.atUs) return { begin: all((node) => node.redeploy()) };
      return { begin: all((node) => node.stop!()), end: restart };
    case "reload":
      return { begin: all((node) => node.reload()) };
    case "clock-step":
      return { begin: all((node) => node.step(fault.stepMs! * 1_000)) };
    case "partition":
      if (fault.sides !== undefined) {
        const partition = partitionOf(fault);
        return {
          begin: () => void network.partitions.add(partition),
          end: () => void network.partitions.delete(partition),
        };
      }
      return {
        begin: () => {
          for (const index of fault.nodes) network.cuts.set(index, fault.lost as Cut);
        },
        end: () => {
          for (const index of fault.nodes) network.cuts.delete(index);
        },
      };
    case "network": {
      const before = network.options;
      return {
        begin: () => {
          network.options = completeNetwork(before, fault.network);
        },
        end: () => {
          network.options = before;
        },
      };
    }
  }
}

function partitionOf({ sides, storeSide, lost }: CheckedFault): NetworkPartition {
  const sideOf: number[] = [];
  for (const [side, nodes] of sides!.entries()) for (const node of nodes) sideOf[node - 1] = side;
  return { sideOf, storeSide: storeSide && storeSide - 1, lost: lost as NetworkPartition["lost"] };
}

function returnOf({ forgets, losesMs }: CheckedFault): Return {
  if (losesMs !== undefined) return "replica";
  return forgets ? "empty" : "whole";
}

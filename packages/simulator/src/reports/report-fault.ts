// Converts a checked fault to its form in the report.

import type { CheckedFault, NetworkPartition } from "../scenario/faults.ts";
import type { FaultReport } from "./report.ts";

/** Returns the report of a fault. A fault that outlasts the traffic ends with it. */
export function reportFault(fault: CheckedFault, durationUs: number): FaultReport {
  return {
    fault: fault.fault,
    fromMs: fault.atUs / 1_000,
    untilMs: Math.min(fault.untilUs, durationUs) / 1_000,
    nodes: fault.nodes.map((node) => node + 1),
    ...ownOf(fault),
  };
}

function ownOf(fault: CheckedFault): Partial<FaultReport> {
  if ("partition" in fault) return sidesOf(fault.partition);
  if ("lost" in fault) return { lost: fault.lost };
  if ("network" in fault) return { network: fault.network };
  if ("stepMs" in fault) return { stepMs: fault.stepMs };
  if ("losesUs" in fault && fault.losesUs > 0) return { losesMs: fault.losesUs / 1_000 };
  return "forgets" in fault && fault.forgets ? { forgets: true } : {};
}

/** Lists the nodes of each side, counted from 1. */
function sidesOf({ sideOf, storeSide, lost }: NetworkPartition): Partial<FaultReport> {
  const count = Math.max(...sideOf.map((side = -1) => side)) + 1;
  const sides = Array.from({ length: count }, (_, index) => {
    return sideOf.flatMap((side, node) => (side === index ? node + 1 : []));
  });
  return storeSide === undefined ? { sides, lost } : { sides, lost, storeSide: storeSide + 1 };
}

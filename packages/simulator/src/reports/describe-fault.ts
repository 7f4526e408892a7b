// Describes a fault in words, for the terminal and the HTML page.

import type { FaultReport } from "./report.ts";

/**
 * Describes a fault: "store hangs", "crash, node 2", "partition, nodes 1 to 3 and store | 4, 5", "network, loss 0.5".
 * If the store is on no side of a partition between nodes, all nodes reach it.
 */
export function describeFault(fault: FaultReport): string {
  const phrases = [fault.fault.replace("-", " ")];
  if (fault.nodes.length > 0) phrases.push(describeTargets(fault));
  return [...phrases, ...describeDetails(fault)].join(", ");
}

/** Returns the time of a fault: "4 s to 6 s", or "4 s" if it has no duration. */
export function describeWhen({ fromMs, untilMs }: FaultReport): string {
  const from = `${fromMs / 1_000} s`;
  return untilMs > fromMs ? `${from} to ${untilMs / 1_000} s` : from;
}

/** A bar separates the sides of a partition. */
function describeTargets({ fault, nodes, sides, storeSide }: FaultReport): string {
  const noun = nodes.length === 1 ? "node" : "nodes";
  if (sides === undefined) {
    const targets = `${noun} ${describeNodes(nodes)}`;
    return fault === "partition" ? `store | ${targets}` : targets;
  }

  const described = sides.map((side, index) =>
    index + 1 === storeSide ? `${describeNodes(side)} and store` : describeNodes(side),
  );
  return `${noun} ${described.join(" | ")}`;
}

function describeDetails({ lost, forgets, losesMs, network = {}, stepMs }: FaultReport): string[] {
  const phrases: string[] = [];
  if (lost !== undefined && lost !== "both") phrases.push(lost);
  if (forgets) phrases.push("comes back empty");
  if (losesMs !== undefined) phrases.push(`fails over without its last ${losesMs} ms`);

  const { betweenRegions = {}, ...everywhere } = network;
  for (const [name, value] of Object.entries(everywhere)) phrases.push(`${name} ${value}`);
  for (const [name, value] of Object.entries(betweenRegions)) {
    phrases.push(`${name} ${value} between regions`);
  }

  if (stepMs !== undefined) phrases.push(`${stepMs > 0 ? "+" : ""}${stepMs} ms`);
  return phrases;
}

/** Lists node numbers, and shortens three or more in a row: "1 to 3, 5". */
function describeNodes(nodes: readonly number[]): string {
  const runs: number[][] = [];
  for (const node of nodes) {
    const run = runs.at(-1);
    if (run?.at(-1) === node - 1) run.push(node);
    else runs.push([node]);
  }
  return runs
    .map((run) => (run.length < 3 ? run.join(", ") : `${run[0]} to ${run.at(-1)}`))
    .join(", ");
}

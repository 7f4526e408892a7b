// The "counts" check: after `churn`, all nodes count exactly the admitted units, except for a crashed node's last.

import type { Subject } from "../measure/subject.ts";
import type { CheckResult } from "../reports/report.ts";
import type { SimulatedNode } from "../world/simulated-node.ts";
import { sum } from "../world/sums.ts";
import type { Admitted } from "./judge.ts";
import { windowOf } from "./limit-account.ts";

/** Gossip rounds within which a peer has the units of a node. */
const ROUNDS = 3;

/** Returns undefined unless each key has one count, from which no unit has come back. */
export function checkCounts(
  { scenario, configuration, startUs }: Subject,
  admitted: readonly Admitted[],
  nodes: readonly SimulatedNode[],
): CheckResult | undefined {
  const { options, limits, gossip } = configuration;
  if (!scenario.churnUs || scenario.backend || options.regions || limits.length > 1) return;
  const limit = limits[0]!;
  const isKept = ({ clockUs }: SimulatedNode) =>
    limit.algorithm === "token-bucket"
      ? clockUs - startUs < limit.periodUs / limit.units
      : windowOf(limit, startUs - 1_000 * scenario.clockSkewMs) === windowOf(limit, clockUs);
  if (!nodes.every(isKept)) return;
  const lagUs = 1_000 * ROUNDS * gossip!.intervalMs;
  const crashes = scenario.faults.filter(({ fault }) => fault === "crash");
  const isSafe = ({ node, trueUs }: Admitted) =>
    crashes.every(({ nodes, atUs }) => {
      return !nodes.includes(node) || startUs + atUs < trueUs || startUs + atUs > trueUs + lagUs;
    });
  const leftAfter = (own: Admitted[]) =>
    Math.max(limit.limit - sum(own.map(({ cost }) => cost)), 0);
  for (const [key, own] of Map.groupBy(admitted, ({ key }) => key)) {
    const [least, most] = [leftAfter(own), leftAfter(own.filter(isSafe))];
    const left = nodes.map((node) => node.remaining(key));
    const detail = `"${key}" has ${left.join(", ")} units left on the nodes, not ${least} to ${most}`;
    if (left.some((one) => one !== left[0] || one < least || one > most))
      return { check: "counts", held: false, detail };
  }
  return { check: "counts", held: true, detail: "all nodes have the exact counts" };
}

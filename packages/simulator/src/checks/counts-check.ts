// The "counts" check. After the stops, crashes and partitions of `churn`, all nodes must count exactly the allowed
// units. Only those that a node allowed just before its crash may be missing. The nodes must also agree on the keys
// that the simulated operator has reset, or whose limits it has changed node by node.

import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../reports/report.ts";
import type { CheckedFault } from "../scenario/faults.ts";
import { SAVE_EVERY_MS } from "../world/simulated-file.ts";
import type { SimulatedNode } from "../world/simulated-node.ts";
import { sum } from "../world/sums.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { LONGEST_ROUND } from "./gossip-bound.ts";
import type { AllowedPart } from "./judge.ts";
import { windowOf } from "./usage-counters.ts";

/** The longest time that an orderly stop may take. */
const STOP_US = 500_000;

/** A crash. The units that its node allowed between the two times may be lost. */
export interface Crash {
  readonly node: number;
  readonly keptUs: number;
  readonly atUs: number;
}

interface ChurnRecord {
  readonly crashes: readonly Crash[];
  readonly operatedKeys: readonly string[];
}

/** Returns undefined if units may have come back to a key, because its exact count is unknown then. */
export function checkCounts(
  setup: RunSetup,
  allowed: readonly AllowedPart[],
  nodes: readonly SimulatedNode[],
  { crashes, operatedKeys }: ChurnRecord,
): CheckResult | undefined {
  const fail = (detail: string): CheckResult => ({ check: "counts", held: false, detail });
  if (nodes.some(({ longestStopUs }) => longestStopUs > STOP_US)) {
    return fail("a stop took more than half a second");
  }
  if (!nodes.every(({ clockUs }) => hasLastingCounts(setup, clockUs))) return undefined;

  const { limit } = setup.configuration.limits[0]!;
  const leftAfter = (parts: AllowedPart[]) =>
    Math.max(limit - sum(parts.map(({ cost }) => cost)), 0);
  const mayBeLost = ({ node, trueUs }: AllowedPart) =>
    crashes.some((crash) => crash.node === node && crash.keptUs <= trueUs && trueUs <= crash.atUs);

  for (const [key, parts] of Map.groupBy(allowed, ({ key }) => key)) {
    const min = leftAfter(parts);
    const max = leftAfter(parts.filter((part) => !mayBeLost(part)));
    const left = nodes.map((node) => node.remaining(key));
    if (new Set(left).size > 1 || left.some((units) => units < min || units > max)) {
      return fail(`"${key}" has ${left.join(", ")} units left on the nodes, not ${min} to ${max}`);
    }
  }

  for (const key of operatedKeys) {
    const left = nodes.map((node) => node.remaining(key));
    if (new Set(left).size > 1) {
      return fail(
        `"${key}" has ${left.join(", ")} units left on the nodes, after resets or new limits`,
      );
    }
  }
  return { check: "counts", held: true, detail: "all nodes have the exact counts" };
}

/** Whether each key has one counter, to which no unit comes back until a time; by default the end of the traffic. */
export function hasLastingCounts(
  { scenario, configuration, startUs }: RunSetup,
  untilUs = startUs + scenario.durationUs,
): boolean {
  const { options, limits, policy } = configuration;
  if (!scenario.churnUs || scenario.backend) return false;
  if (policy.takesCredit || options.regions || limits.length > 1) return false;

  const limit = limits[0]!;
  if (limit.algorithm === "token-bucket") return untilUs - startUs < limit.periodUs / limit.units;
  return windowOf(limit, startUs - 1_000 * scenario.clockSkewMs) === windowOf(limit, untilUs);
}

/** Returns a list that is empty at first, and gets each crash when it happens. */
export function watchCrashes(
  { scenario, configuration, startUs }: RunSetup,
  time: VirtualTime,
  nodes: readonly SimulatedNode[],
): Crash[] {
  const crashes: Crash[] = [];
  const roundMs = LONGEST_ROUND * configuration.gossip!.intervalMs;

  // A unit survives if a running peer or a kept file has it. So the freshest of those copies decides.
  const record = (node: number, { keepsFiles }: CheckedFault) => {
    const { instance } = nodes[node]!.gossip()!;
    const lagsMs = nodes
      .filter(({ state }) => state !== "down")
      .flatMap((survivor) => survivor.gossip()!.peers)
      .filter((peer) => peer.instance === instance)
      .flatMap((peer) => peer.lagMs ?? []);
    if (keepsFiles) lagsMs.push(SAVE_EVERY_MS);

    const lostMs = Math.min(...lagsMs) + roundMs;
    crashes.push({ node, keptUs: time.nowUs - 1_000 * lostMs, atUs: time.nowUs });
  };

  for (const fault of scenario.faults) {
    if (fault.fault !== "crash") continue;
    for (const node of fault.nodes) time.at(startUs + fault.atUs, () => record(node, fault));
  }
  return crashes;
}

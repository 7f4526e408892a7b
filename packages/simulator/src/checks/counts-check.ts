// The "counts" check: after `churn`, all nodes count exactly the allowed units, except for a crashed node's last.
// They also converge on the keys that were reset, or whose limits changed node by node.

import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../reports/report.ts";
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

/** Returns a list that gets each crash when it happens. A unit is kept if a running peer or a kept file has it. */
export function watchCrashes(
  { scenario, configuration, startUs }: RunSetup,
  time: VirtualTime,
  nodes: readonly SimulatedNode[],
): Crash[] {
  const crashes: Crash[] = [];
  const record = (node: number, keepsFiles = false) => {
    const { instance } = nodes[node]!.gossip()!;
    const peers = nodes.flatMap((node) => (node.isDown ? [] : node.gossip()!.peers));
    const lagsMs = peers.flatMap((peer) => (peer.instance === instance ? (peer.lagMs ?? []) : []));
    if (keepsFiles) lagsMs.push(SAVE_EVERY_MS);
    const lostMs = Math.min(...lagsMs) + LONGEST_ROUND * configuration.gossip!.intervalMs;
    crashes.push({ node, keptUs: time.nowUs - 1_000 * lostMs, atUs: time.nowUs });
  };
  for (const { fault, nodes: ended, atUs, keepsFiles } of scenario.faults)
    if (fault === "crash") time.at(startUs + atUs, () => record(ended[0]!, keepsFiles));
  return crashes;
}

/** Whether each key has one count, from which no unit comes back until a time; by default the end of the traffic. */
export function hasLastingCounts(
  { scenario, configuration, startUs }: RunSetup,
  untilUs = startUs + scenario.durationUs,
): boolean {
  const { options, limits, policy } = configuration;
  if (policy.takesCredit) return false;
  if (!scenario.churnUs || scenario.backend || options.regions || limits.length > 1) return false;
  const limit = limits[0]!;
  return limit.algorithm === "token-bucket"
    ? untilUs - startUs < limit.periodUs / limit.units
    : windowOf(limit, startUs - 1_000 * scenario.clockSkewMs) === windowOf(limit, untilUs);
}

/** Returns undefined unless the counts have lasted on all nodes. */
export function checkCounts(
  setup: RunSetup,
  allowed: readonly AllowedPart[],
  nodes: readonly SimulatedNode[],
  {
    crashes,
    operatedKeys,
  }: { readonly crashes: readonly Crash[]; readonly operatedKeys: readonly string[] },
): CheckResult | undefined {
  if (nodes.some(({ longestStopUs }) => longestStopUs > STOP_US))
    return { check: "counts", held: false, detail: "a stop took more than half a second" };
  if (!nodes.every(({ clockUs }) => hasLastingCounts(setup, clockUs))) return;
  const limit = setup.configuration.limits[0]!;
  const isSafe = ({ node, trueUs }: AllowedPart) =>
    crashes.every((crash) => crash.node !== node || trueUs < crash.keptUs || trueUs > crash.atUs);
  const leftAfter = (requests: AllowedPart[]) =>
    Math.max(limit.limit - sum(requests.map(({ cost }) => cost)), 0);
  for (const [key, allowedOfKey] of Map.groupBy(allowed, ({ key }) => key)) {
    const min = leftAfter(allowedOfKey);
    const max = leftAfter(allowedOfKey.filter(isSafe));
    const left = nodes.map((node) => node.remaining(key));
    const detail = `"${key}" has ${left.join(", ")} units left on the nodes, not ${min} to ${max}`;
    if (left.some((units) => units !== left[0] || units < min || units > max))
      return { check: "counts", held: false, detail };
  }
  for (const key of operatedKeys) {
    const left = nodes.map((node) => node.remaining(key));
    const detail = `"${key}" has ${left.join(", ")} units left on the nodes, after resets or new limits`;
    if (new Set(left).size > 1) return { check: "counts", held: false, detail };
  }
  return { check: "counts", held: true, detail: "all nodes have the exact counts" };
}

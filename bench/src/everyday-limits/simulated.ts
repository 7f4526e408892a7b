// Counts the work that `hybrid` leaves to the store, in the simulator. The counts are the same on every machine.

import type { PolicyOptions } from "tidegate";
import { type ReplayedRequest, simulate } from "tidegate-simulator";
import type { Column, Measurement } from "../report/section.ts";
import { MINUTE_MS, NODES, UPTIME_MINUTES } from "./traffic.ts";

export const TRAFFIC_MINUTES = 30;

const UPDATES = "key updates per request";
const WAITING = "checks that wait";
const FALSE_DENIALS = "false denials";
const WORST_KEY = "worst key ÷ exact";

export interface Workload {
  readonly requests: readonly ReplayedRequest[];
  /** Default: NODES. */
  readonly nodes?: number;
  /** Time that the nodes run before the first request. Default: UPTIME_MINUTES. */
  readonly uptimeMinutes?: number;
  /** Default: each request goes to a random node. */
  readonly spread?: "by-key";
}

/** Runs a workload under a policy, and returns its row of a table. @throws if the run breaks a bound of `hybrid`. */
export async function simulateRow(
  contender: string,
  policy: Pick<PolicyOptions, "limits" | "minCredit">,
  workload: Workload,
): Promise<Measurement> {
  const { requests, nodes = NODES, uptimeMinutes = UPTIME_MINUTES, spread = "random" } = workload;
  const { configurations } = await simulate({
    name: contender,
    duration: (uptimeMinutes + TRAFFIC_MINUTES) * MINUTE_MS,
    nodes: { count: nodes },
    traffic: [{ requests, spread, from: uptimeMinutes * MINUTE_MS }],
    configurations: { hybrid: { ...policy, coordination: "hybrid" } },
  });
  const report = configurations[0]!;

  const failed = report.verdicts.find(({ held }) => !held);
  if (failed) throw new Error(`${contender}, ${failed.check}: ${failed.detail}`);

  const decidedByStore = report.sources.store ?? 0;
  const columns: Column[] = [
    { title: UPDATES, unit: "per request", value: report.keyUpdates / report.requests },
    { title: WAITING, unit: "%", value: (100 * decidedByStore) / report.requests },
    { title: FALSE_DENIALS, unit: "units", value: report.falseDenials.requests },
    { title: WORST_KEY, unit: "ratio", value: 1 + report.worstKeyOver },
  ];
  return { contender, unit: "per request", values: [], columns };
}

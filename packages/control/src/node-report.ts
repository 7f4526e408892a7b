// The report of a node for the dashboard.

import { inSlices } from "./base/slices.ts";
import type { Timers } from "./base/timers.ts";
import type { LivePolicies } from "./changes/policies/live-policies.ts";
import type { Problems } from "./changes/problems.ts";
import type { ServiceTelemetry } from "./traffic/service-telemetry.ts";

/** Raise it if an earlier release would misread a report, and keep a reader for the earlier formats. */
export const REPORT_FORMAT = 1;

/** The part of a Follower that a report shows. An application with several limiters combines theirs into one. */
export interface ControlState {
  readonly policies: Pick<LivePolicies, "revision" | "fileHash">;
  readonly problems: Pick<Problems, "all" | "since">;
}

/** Completes the status of a node, and adds its last minute of traffic. Works in slices, so that it delays no check. */
export async function writeReport<Status extends object>(
  {
    control,
    telemetry,
    timers,
  }: { control: ControlState; telemetry: ServiceTelemetry; timers: Timers },
  status: Status,
  isOverloaded: boolean,
) {
  const tallies = await inSlices(telemetry.tallies("lastMinute"), timers);
  const { policies, problems } = control;
  return {
    format: REPORT_FORMAT,
    status: {
      ...status,
      revision: policies.revision,
      fileHash: policies.fileHash,
      problems: problems.all(),
      problemsSince: problems.since,
    },
    tallies,
    isOverloaded,
  };
}

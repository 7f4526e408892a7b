// Warns about the parts of a valid policy that have no effect, or not the one that its author probably expects.

import type { CoordinationName, Limit, PolicyOptions } from "tidegate";
import { parseDuration } from "tidegate/internal/options";
import { systemTimers, toMs } from "tidegate-control/base";
import type { Loading } from "../config/loading.ts";
import { describeUnusedOptions } from "./store/store-settings.ts";

export function warnAboutPolicy(
  name: string,
  options: PolicyOptions,
  coordination: CoordinationName,
  loading: Loading,
): void {
  const unused = describeUnusedOptions(options, coordination);
  if (unused !== undefined) loading.unused.push(`policies.${name}: ${unused}`);

  const nowMs = toMs(systemTimers.timestamp());
  for (const [index, { until }] of (options.overrides ?? []).entries()) {
    if (until !== undefined && toMs(until) <= nowMs) {
      loading.unused.push(
        `${loading.nameOverride(name, index)} has no effect, because it ended at ${until}`,
      );
    }
  }

  warnAboutWindows(`policies.${name}.limits`, options.limits, loading);
  for (const [plan, limits] of Object.entries(options.plans ?? {})) {
    warnAboutWindows(`policies.${name}.plans.${plan}`, limits, loading);
  }
}

const DAY_MS = 86_400_000;

/** Fixed windows count from 1970-01-01. So one that is as long as a calendar period does not start with that period. */
const CALENDAR_PERIODS = [
  { minDays: 7, maxDays: 7, period: "week", problem: "starts on Thursdays" },
  { minDays: 28, maxDays: 31, period: "month", problem: "does not start with the month" },
  { minDays: 365, maxDays: 366, period: "year", problem: "does not start with the year" },
];

function warnAboutWindows(path: string, limits: readonly Limit[], loading: Loading): void {
  for (const [index, limit] of limits.entries()) {
    if (limit.algorithm !== "fixed-window" || limit.start === "first-request") continue;

    const days = parseDuration("window", limit.window) / DAY_MS;
    const match = CALENDAR_PERIODS.find(
      ({ minDays, maxDays }) => days >= minDays && days <= maxDays,
    );
    if (match === undefined) continue;

    const { period, problem } = match;
    loading.warnings.push(
      `${path}[${index}].window: a fixed window of ${days}d ${problem}; ` +
        `for calendar ${period}s, write algorithm: calendar-window and per: ${period}`,
    );
  }
}

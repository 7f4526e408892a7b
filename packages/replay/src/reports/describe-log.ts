// The description of a log at the top of its report.

import { formatNumber } from "tidegate/internal/options";
import type { Log } from "../logs/log-reader.ts";
import { formatCount } from "./format-counts.ts";
import { formatLength, formatPeriod } from "./log-times.ts";

/** Returns lines with the format, the time span, the requests, the callers and the skipped lines. */
export function describeLog(log: Log): string[] {
  const { requests, callers, skipped, lines, durationMs } = log;
  const precision = log.hasWholeSeconds ? ", in whole seconds" : "";
  return [
    `Format: ${log.format}`,
    `Time: ${formatPeriod(log, durationMs)} (${formatLength(durationMs)}${precision})`,
    `Read: ${formatCount(requests.length, "request")} of ${formatCount(callers.size, "caller")}`,
    `Skipped: ${formatNumber(skipped)} of ${formatCount(lines, "line")}`,
  ];
}

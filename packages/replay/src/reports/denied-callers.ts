// Who is denied in a replay, and when. For the terminal and the HTML page.

import { formatNumber, show } from "tidegate/internal/options";
import { formatCount, formatShare } from "./format-counts.ts";
import { formatLength, formatTime } from "./log-times.ts";
import type { Report } from "./report.ts";

export function describeDenied({ denied, requests, callers }: Report): string {
  const formatOutOf = (part: number, all: number, noun: string) =>
    `${formatNumber(part)} of ${formatCount(all, noun)} (${formatShare(part, all)})`;
  const deniedCallers = formatOutOf(denied.callers, callers, "caller");
  return `Denied: ${formatOutOf(denied.requests, requests, "request")}, from ${deniedCallers}`;
}

/** Returns a sentence about the interval with the most denials; none without denials. */
export function describePeak(report: Report): string[] {
  const { deniedRequests, intervalMs } = report.timeline;
  const peak = Math.max(...deniedRequests);
  const from = formatTime(report, intervalMs * deniedRequests.indexOf(peak));
  return peak === 0
    ? []
    : [`Peak: ${formatCount(peak, "denial")} in the ${formatLength(intervalMs)} from ${from}`];
}

/** Returns a table with its head; no rows without denials. */
export function listDenied(report: Report, max: number): string[][] {
  const { denied } = report;
  const rows = denied.mostDenied
    .slice(0, max)
    .map(({ key, denials, requests, firstMs, lastMs }) => [
      /^[!-~]{1,60}$/.test(key) ? key : show(key),
      `${formatNumber(denials)} of ${formatNumber(requests)}`,
      formatTime(report, firstMs),
      formatTime(report, lastMs),
    ]);
  if (denied.callers > rows.length) {
    rows.push([`and ${formatNumber(denied.callers - rows.length)} more`, "", "", ""]);
  }
  return rows.length === 0 ? [] : [["Caller", "Denied", "First denial", "Last denial"], ...rows];
}

// Who is denied in a replay, and when. For the terminal and the HTML page.

import { sayNumber, show } from "tidegate/internal/options";
import { sayCount, sayShare } from "./counts.ts";
import { sayLength, sayTime } from "./log-times.ts";
import type { ConfigurationReport, Report } from "./report.ts";

export function sayDenied({ denied, requests, keys }: ConfigurationReport): string {
  const say = (part: number, all: number, noun: string) =>
    `${sayNumber(part)} of ${sayCount(all, noun)} (${sayShare(part, all)})`;
  return `Denied: ${say(denied.requests, requests, "request")}, from ${say(denied.keys, keys, "caller")}`;
}

/** Returns a sentence about the interval with the most denials; none without denials. */
export function sayPeak(report: Report, { timeline }: ConfigurationReport): string[] {
  const { deniedRequests, intervalMs } = timeline;
  const peak = Math.max(...deniedRequests);
  const from = sayTime(report, intervalMs * deniedRequests.indexOf(peak));
  return peak === 0
    ? []
    : [`Peak: ${sayCount(peak, "denial")} in the ${sayLength(intervalMs)} from ${from}`];
}

/** Returns a table with its head; no rows without denials. */
export function listDenied(
  report: Report,
  { denied }: ConfigurationReport,
  max: number,
): string[][] {
  const rows = denied.mostDenied
    .slice(0, max)
    .map(({ key, denials, requests, firstMs, lastMs }) => [
      /^[!-~]{1,60}$/.test(key) ? key : show(key),
      `${sayNumber(denials)} of ${sayNumber(requests)}`,
      sayTime(report, firstMs),
      sayTime(report, lastMs),
    ]);
  if (denied.keys > rows.length)
    rows.push([`and ${sayNumber(denied.keys - rows.length)} more`, "", "", ""]);
  return rows.length === 0 ? [] : [["Caller", "Denied", "First denial", "Last denial"], ...rows];
}

// The time range of a page, in whole minutes. It is in the URL: as `last=24h`, as `from` and `to`, or as `at`, the
// Unix time of an alert. A page without a range is live: it shows the present.

import { parseDuration } from "tidegate/internal/options";
import { MINUTE_MS } from "./format.ts";
import { parseRoute } from "./routes.ts";

interface TimeRange {
  from: string;
  /** Without it, the range ends now. */
  to?: string;
}

/** The values of the parameter `last` that the pages offer. It accepts any duration. */
export const PRESETS = ["1h", "6h", "24h", "7d"];

/** The span of the charts on a live page. The history has steps of ten seconds for a little longer than this. */
export const LIVE_CHART_MINUTES = 15;

const EVENT_MARGIN_MS = 15 * MINUTE_MS;

/** Returns undefined on a live page. */
export function currentRange(): TimeRange | undefined {
  const { from, to, last = "", at = "" } = Object.fromEntries(parseRoute(location.hash).query);
  if (from) return to ? { from, to } : { from };
  if (/^\d{1,11}$/.test(at)) return rangeAround(toIsoMinute(1_000 * Number(at)));

  try {
    return lastMinutes(parseDuration("last", last) / MINUTE_MS);
  } catch {
    // The parameter is absent, or RangePicker reports it.
    return undefined;
  }
}

export function lastMinutes(minutes: number): TimeRange {
  return { from: toIsoMinute(Math.max(0, Date.now() - minutes * MINUTE_MS)) };
}

/** Returns the whole minutes that cover two times. */
export function rangeBetween(fromMs: number, toMs: number) {
  return { from: toIsoMinute(fromMs), to: toIsoMinute(toMs + MINUTE_MS - 1) };
}

/** Returns the range of an event, with a margin before and after it. */
export function rangeAround(at: string, until = at) {
  return rangeBetween(Date.parse(at) - EVENT_MARGIN_MS, Date.parse(until) + EVENT_MARGIN_MS);
}

/** Rounds down to the minute. */
export function toIsoMinute(ms: number) {
  return new Date(ms - (ms % MINUTE_MS)).toISOString().replace(".000", "");
}

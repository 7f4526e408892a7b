// Finds fixed windows that are as long as a week, a month or a year, but do not start with it: they are counted from
// 1970-01-01, a Thursday.

import type { PolicyOptions } from "tidegate";
import { compileLimits } from "tidegate/validation";

const DAY_US = 86_400_000_000;

/** Shortest and longest calendar window in days, and its problem as a fixed window. */
const PERIODS = [
  [7, 7, "week", "starts on Thursdays"],
  [28, 31, "month", "does not start with the month"],
  [365, 366, "year", "does not start with the year"],
] as const;

/** Returns a warning for each such window, with the limit to write instead. */
export function findOddWindows(policies: ReadonlyMap<string, PolicyOptions>): string[] {
  return Array.from(policies).flatMap(([name, { limits }]) => {
    return compileLimits(limits).flatMap((limit, index) => {
      const days = limit.windowUs / DAY_US;
      const found = PERIODS.find(([least, most]) => days >= least && days <= most);
      if (limit.algorithm !== "fixed-window" || found === undefined) return [];
      const [, , period, problem] = found;
      const path = `policies.${name}.limits[${index}].window`;
      const remedy = `write algorithm: calendar-window and per: ${period}`;
      return [`${path}: a fixed window of ${days}d ${problem}; for calendar ${period}s, ${remedy}`];
    });
  });
}

// The id of a limit. Counts, overrides and edits find their limit by it, and never by a position.

import { formatPeriod } from "../options/duration.ts";
import { parseRate } from "../options/rate.ts";
import type { Limit } from "./algorithms.ts";
import type { LimitBase } from "./limit-base.ts";

/** Returns the name of a limit, or else its unit and period, such as "/1m" or "tokens/month". No name has a slash. */
export function limitIdOf(written: Limit, { windowUs }: LimitBase): string {
  return written.name ?? `${written.unit ?? ""}/${periodOf(written, windowUs)}`;
}

/** Returns the name that decisions show for an unnamed limit among `count` limits: "api" for one, or else "api-1m". */
export function derivedName(policy: string, id: string, count: number): string {
  return count === 1 ? policy : `${policy}/${id}`.replace(/\/+/g, "-");
}

/** The period of a bucket is that of its rate as written, so it stays if the numbers change. */
function periodOf(limit: Limit, windowUs: number): string {
  switch (limit.algorithm) {
    case "token-bucket":
      return formatPeriod(parseRate("refill", limit.refill).periodUs);
    case "leaky-bucket":
      return formatPeriod(parseRate("rate", limit.rate).periodUs);
    case "calendar-window":
      return limit.per === "month" || limit.per === "year" ? limit.per : formatPeriod(windowUs);
    case "concurrency":
      return limit.algorithm;
    default:
      return formatPeriod(windowUs);
  }
}

// The id of a limit: its name, or else its unit and period, such as "/1m" or "tokens/month". Counts, overrides and
// edits find their limit by its id, and never by its position, so they survive if a list of limits is reordered. A name
// cannot contain a slash, so the two forms never collide.

import { formatPeriod } from "../options/duration.ts";
import { parseRate } from "../options/rate.ts";
import type { Limit } from "./algorithms.ts";
import type { LimitBase } from "./limit-base.ts";

/** Returns the id of a limit, from its written and its compiled form. */
export function limitIdOf(written: Limit, { windowUs }: LimitBase): string {
  return written.name ?? `${written.unit ?? ""}/${periodOf(written, windowUs)}`;
}

function periodOf(limit: Limit, windowUs: number): string {
  switch (limit.algorithm) {
    // A bucket has the period of its rate as written, so the id stays if "10/s" becomes "20/s".
    case "token-bucket":
      return formatPeriod(parseRate("refill", limit.refill).periodUs);
    case "leaky-bucket":
      return formatPeriod(parseRate("rate", limit.rate).periodUs);
    case "calendar-window": {
      const hasFixedLength = limit.per !== "month" && limit.per !== "year";
      return hasFixedLength ? formatPeriod(windowUs) : limit.per;
    }
    case "concurrency":
      return "concurrency";
    default:
      return formatPeriod(windowUs);
  }
}

/**
 * Returns the name that decisions show for a limit without one. In the policy "api", that is "api" for the only limit,
 * and "api-1m" or "api-tokens-month" for one of several.
 */
export function derivedName(policy: string, id: string, limitCount: number): string {
  return limitCount === 1 ? policy : `${policy}/${id}`.replace(/\/+/g, "-");
}

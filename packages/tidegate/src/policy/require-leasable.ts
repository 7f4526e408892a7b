// Checks that nodes can count a policy in their own memory. Some algorithms need a store for every decision.

import { TidegateError } from "../errors.ts";
import type { CoordinationName, Policy } from "./policy.ts";

const LEASABLE = new Set(["token-bucket", "fixed-window", "sliding-window", "calendar-window"]);

/** @throws TidegateError INVALID_OPTION if a limit needs a store for every decision. */
export function requireLeasable(
  policy: Policy,
  coordination: CoordinationName,
  field: string,
): void {
  const { limits, leasable } = policy;
  if (leasable) return;
  const other = limits.find(({ soft, algorithm }) => soft || !LEASABLE.has(algorithm));
  const what = other?.soft === true ? "a soft limit" : `a ${other?.algorithm} limit`;
  throw new TidegateError(
    "INVALID_OPTION",
    `${field} must be token buckets, fixed, sliding or calendar windows, and not soft, for ` +
      `coordination "${coordination}", got ${what}; use coordination "central" for it`,
    { field },
  );
}

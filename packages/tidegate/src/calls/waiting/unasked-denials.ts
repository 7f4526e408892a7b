// The denials of jobs in schedule() that end without a decision of their own from a store.

import { createBlocked, type Decision } from "../../decisions/decision.ts";
import type { Requests } from "../../limiter.ts";
import { countedKey } from "../../policy/counted-key.ts";
import { toRequestList } from "../../policy/request.ts";

/** When a job should try again that was denied because too many others wait. */
const OVERLOAD_RETRY_MS = 1_000;

export function createOverloadDenial(requests: Requests): Decision {
  const { policy = "", key } = toRequestList(requests)[0]!;
  return {
    ...createBlocked(policy, countedKey(key), {
      retryMs: OVERLOAD_RETRY_MS,
      leftMs: OVERLOAD_RETRY_MS,
    }),
    limitName: "schedule",
    source: "overload",
  };
}

/** Copies only the numbers of another job's denial. Its id, its requests and its crossed thresholds are its own. */
export function copyDenial(denial: Decision, retryAfterMs: number): Decision {
  const { policy, key, limitName, limit, remaining, resetAfterMs, source } = denial;
  return {
    ...createBlocked(policy, key, { retryMs: 0, leftMs: 0 }),
    limitName,
    limit,
    remaining,
    retryAfterMs,
    resetAfterMs,
    source,
    ...(denial.onlyHeld && { onlyHeld: true }),
  };
}

// Checks the permissions for the limiter calls of one request from Envoy.

import { messageOf } from "tidegate/internal/platform";
import type { Access } from "../../access/access.ts";
import type { Caller } from "../../access/caller.ts";
import { CALLS } from "../../calls/calls.ts";
import type { DescriptorCall } from "./ask-limiter.ts";
import type { Misses } from "./reports/misses.ts";

/**
 * Returns the calls to run. A refund without the permission is left out, so that the checks beside it are decided.
 * @param calls by descriptor; undefined for one without a limit.
 * @throws ProblemError if the caller lacks the permission for any other call.
 */
export function selectPermittedCalls(
  access: Access,
  caller: Caller,
  calls: readonly (DescriptorCall | undefined)[],
  misses: Misses,
): DescriptorCall[] {
  const permitted: DescriptorCall[] = [];
  for (const call of calls) {
    if (call === undefined) continue;
    const { permission } = CALLS[call.kind === "charge" ? "check" : call.kind];
    try {
      access.require(caller, permission, call.request.policy);
      permitted.push(call);
    } catch (error) {
      if (call.kind !== "refund") throw error;
      misses.failedRefund(messageOf(error));
    }
  }
  return permitted;
}

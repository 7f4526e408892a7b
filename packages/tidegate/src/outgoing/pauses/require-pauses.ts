// If another API asks for a pause, we block the call's key in the limiter, so that all processes wait. A policy with
// the coordination "hybrid" rejects block(), so it cannot be used for outgoing calls.

import { contextOf } from "../../calls/call-context.ts";
import type { Limiter } from "../../limiter.ts";
import { invalid, show } from "../../options/problem.ts";

/**
 * Rejects a hybrid policy before any call is sent. A client of the Tidegate service cannot look up the coordination, so
 * it passes this check, and reports the failed block() at each pause instead.
 * @param option the name of the option that has chosen the policy, for the error.
 * @throws TidegateError INVALID_OPTION
 */
export function requirePauses(limiter: Limiter, option: string, policy: string | undefined): void {
  const entry = contextOf(limiter)?.entries.find(policy);
  if (entry?.coordination !== "hybrid") return;

  throw invalid({
    path: [option],
    wrong: 'has the coordination "hybrid", which cannot pause a key in all processes',
    got: show(entry.name),
    remedy:
      'give this policy the coordination "central"; the store decides each of these calls anyway',
  });
}

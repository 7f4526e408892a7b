// Pauses reach other processes through block(), which the coordination "hybrid" rejects.

import { contextOf } from "../../calls/call-context.ts";
import type { Limiter } from "../../limiter.ts";
import { invalid, show } from "../../options/problem.ts";

/**
 * Rejects a hybrid policy before a call is sent. A client of the service has no context, so it reports the failed
 * block() at each pause instead.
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

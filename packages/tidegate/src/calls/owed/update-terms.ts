// Stores a key's present plan, limits and grants as a check would, but charges nothing.

import { keepsPeriods } from "../../algorithms/calendar-window/periods/retention.ts";
import type { KeyRequest, Limiter } from "../../limiter.ts";
import { SECOND_US } from "../../platform/time-units.ts";
import { createSystemId } from "../../runtime/system.ts";
import { contextOf } from "../call-context.ts";
import { createKeyParts } from "../requests/parts.ts";
import { hasCalendarWindow } from "../requests/resolve-request.ts";
import { readKey } from "../usage/read-key.ts";
import { runServed } from "./run-served.ts";

/**
 * It leaves a key alone that has no units in a current period, or that an override blocks or makes unlimited.
 * @throws TidegateError as `usage`.
 */
export async function updateTerms(limiter: Limiter, request: KeyRequest): Promise<void> {
  const requested = createKeyParts(contextOf(limiter), request);
  if (requested.parts.length === 0 || !hasCalendarWindow(requested.firstRequest)) return;

  const { list, counters } = await readKey(requested);
  for (const [position, part] of list.parts.entries()) {
    const { limits } = part.policy;
    const isInUse = counters[position]!.limits.some(
      ({ used, held }, index) => keepsPeriods(limits[index]!) && used + held > 0,
    );
    if (!isInUse) continue;

    const served = { spans: [limits.map(() => [])], now: 0 };
    await runServed(part, served, { id: createSystemId(), ttlUs: SECOND_US });
  }
}

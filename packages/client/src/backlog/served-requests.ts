// Finds the units that a client owes the service for a call that its fallback has decided.

import { type CheckRequest, type Decision, isCounted } from "tidegate";
import { LOST, type Sequel } from "../remote-call.ts";
import { amountsOf, negate } from "./amounts.ts";
import type { OwedUnits } from "./backlog.ts";

export interface CheckResults {
  readonly ofFallback: Decision;
  readonly ofService: Sequel<Decision>;
  /** When the check was made. A sliding limit finds the units of a refund by this time. */
  readonly askedAtMs: number;
}

/** Returns the requests that the fallback has counted, at their positions in the call. */
export function findServed(
  requests: readonly CheckRequest[],
  ofFallback: Decision,
): (CheckRequest | undefined)[] {
  return requests.map((request, index) => {
    const part = ofFallback.parts?.[index] ?? ofFallback;
    return ofFallback.allowed && part.source === "fallback" && !part.shadow ? request : undefined;
  });
}

/** Returns the difference between a check as the fallback has decided it, and as the service has charged it. */
export function findOwedForCheck(
  requests: readonly CheckRequest[],
  id: string | undefined,
  { ofFallback, ofService, askedAtMs }: CheckResults,
): OwedUnits[] {
  // Nobody can tell whether the service has charged it, and no unit may count twice.
  if (ofService === LOST) return [];

  const served = findServed(requests, ofFallback);
  return requests.flatMap((request, index) => {
    const part = ofService?.parts?.[index] ?? ofService;
    const isCharged = ofService?.allowed && part !== undefined && isCounted(part) && !part.shadow;
    if (served[index] && !isCharged) {
      // The service can recognise only a single check by the id of its sum.
      return { request, amounts: amountsOf(request), id: ofFallback.parts ? undefined : id };
    }

    // A retry under the caller's own id gets the charged answer, and so has paid already.
    const isOvercharged = isCharged && !ofFallback.allowed && id === undefined;
    return isOvercharged
      ? { request, amounts: negate(amountsOf(request)), servedAtMs: askedAtMs }
      : [];
  });
}

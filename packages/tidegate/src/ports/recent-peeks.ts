// An internal interface of a limiter, through which attemptLogin() answers guesses at a locked login from memory. It
// stands under a symbol that all copies of the library share.

import type { Decision } from "../decisions/decision.ts";
import type { KeyStatus } from "../decisions/results.ts";
import type { Limiter } from "../limiter.ts";
import { sharedSymbol } from "../platform/shared-by-copies.ts";

export const RECENT_PEEKS = sharedSymbol("recentPeeks");

export interface PeekRequest {
  readonly policy: string;
  readonly key: string;
  readonly cost?: number;
}

/** Its answers may be as old as a cached denial. So they may deny a request, but must never allow one. */
export interface RecentPeeks {
  /** Whether a peek may stand in for a denial of the request, and costs a shared store a call only now and then. */
  canDeny(request: PeekRequest): boolean;
  /** Like the limiter's `peek`, but it repeats a recent answer, unless this node has changed the key since. */
  peek(request: PeekRequest): Promise<KeyStatus>;
  /** Tells the telemetry that a request with a cost of 1 was denied. */
  reportDenial(denial: Decision): void;
}

/** Returns undefined for a client of the service. */
export function recentPeeksOf(limiter: Limiter): RecentPeeks | undefined {
  return Reflect.get(limiter, RECENT_PEEKS);
}

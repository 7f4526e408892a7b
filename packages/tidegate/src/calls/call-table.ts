// The calls of a limiter, each with its effect on the counts. The client derives its calls from it.

import type { CheckRequest, Limiter } from "../limiter.ts";

/** The methods of a limiter that read or change the counts of a key. */
export type LimiterCalls = Omit<
  Limiter,
  "describe" | "setPolicy" | "deletePolicy" | "connecting" | "ping" | "close"
>;

/**
 * - "look": changes nothing.
 * - "take": takes units for one request or for several.
 * - "changeHeld": changes the units of a reservation.
 * - "change": changes the count of a key.
 */
export type CallEffect = "look" | "take" | "changeHeld" | "change";

const EFFECTS = {
  peek: "look",
  check: "take",
  checkNow: "take",
  checkAll: "take",
  reserve: "take",
  schedule: "take",
  settle: "changeHeld",
  extend: "changeHeld",
  refund: "change",
  reset: "change",
  block: "change",
} as const satisfies Record<keyof LimiterCalls, CallEffect>;

/** Any call, without its types. The first argument is a request, or a list of them. */
export type AnyCall = (request: CheckRequest, ...rest: unknown[]) => Promise<unknown>;

/** Creates each call from its name and its effect. The caller replaces the calls that need code of their own. */
export function deriveCalls(
  create: (name: keyof LimiterCalls, effect: CallEffect) => AnyCall,
): LimiterCalls {
  const names = Object.keys(EFFECTS) as (keyof LimiterCalls)[];
  return Object.fromEntries(names.map((name) => [name, create(name, EFFECTS[name])])) as never;
}

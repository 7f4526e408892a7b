// The calls of a limiter, each with its effect on the counts. Candidates and the client derive their calls from it.

import type { CheckRequest, Limiter } from "../limiter.ts";

/** The methods of a limiter that read or change the counts of a key. */
export type LimiterCalls = Omit<
  Limiter,
  "describe" | "setPolicy" | "deletePolicy" | "connecting" | "ping" | "close"
>;

/**
 * - "look": changes nothing.
 * - "take": takes units for one request or for several.
 * - "hold": takes units and returns their id.
 * - "changeHeld": changes the units of an id.
 * - "change": changes the count of a key, without a decision.
 */
export type CallEffect = "look" | "take" | "hold" | "changeHeld" | "change";

const EFFECTS = {
  peek: "look",
  explain: "look",
  check: "take",
  checkNow: "take",
  checkAll: "take",
  checkEvery: "take",
  schedule: "take",
  withPermit: "take",
  reserve: "hold",
  acquire: "hold",
  settle: "changeHeld",
  release: "changeHeld",
  extend: "changeHeld",
  refund: "change",
  reset: "change",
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

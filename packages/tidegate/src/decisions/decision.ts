// Decision, the result of a check, and the decisions that need no count. A denial is a value, not an error.
// create-decision.ts builds all other decisions from the state of a key.

import { MAX_UNITS } from "../options/options.ts";
import type { Crossing } from "../policy/crossings.ts";

/**
 * Where a decision comes from.
 * - "local": this node's memory.
 * - "store": the shared store.
 * - "cache": an earlier denial by the store that still holds.
 * - "credit": this node's memory under "hybrid". The numbers are estimates.
 *
 * If the store did not answer:
 * - "fail-open": the policy allows the request.
 * - "fail-closed": the policy denies.
 * - "fallback": this node's memory, by the whole limits under "local", or by its part of them under "share".
 *
 * If more calls arrive than the store can answer in time:
 * - "overload": denied without a count.
 */
export type Source =
  "local" | "store" | "cache" | "credit" | "fail-open" | "fail-closed" | "fallback" | "overload";

/**
 * Whether a decision comes from a count or an override. If not, its numbers describe nothing.
 * @example
 * if (isCounted(decision)) console.log(`${decision.remaining} left`);
 */
export function isCounted({ source }: Pick<Decision, "source">): boolean {
  return source !== "fail-open" && source !== "fail-closed" && source !== "overload";
}

/** The `limitName` in the decisions for blocked keys. */
export const BLOCKED = "blocked";

/** Whether a decision describes a block, and not one of the key's limits. */
export function isBlocked({ limit, limitName }: Pick<Decision, "limit" | "limitName">): boolean {
  return limit === 0 && limitName === BLOCKED;
}

/** The result of a check. All numbers describe one limit, the most restrictive one, at the same instant. */
export interface Decision {
  /** Whether the request may proceed. Always test it: a denial does not throw. */
  readonly allowed: boolean;
  /** Name of the policy that decided. For an unknown one, that is the limiter's `defaultPolicy`. */
  readonly policy: string;
  /** The key as it is counted. If it has more than 200 characters: `sha256:` and its hash. */
  readonly key: string;
  /** Name of that limit: the one with the longest wait or, if none denied, the fewest remaining units. */
  readonly limitName: string;
  /** Its capacity, count or permits, in units. */
  readonly limit: number;
  /** Units still available after this decision. */
  readonly remaining: number;
  /**
   * Milliseconds, rounded up, until the same request is allowed if no other request takes units. 0 if it was allowed;
   * null if no wait helps, because the cost exceeds the limit or the key is blocked for good. With `onlyHeld`, it is
   * a hint.
   */
  readonly retryAfterMs: number | null;
  /**
   * Only in a denial: the request lacks permits, or units that reservations hold. They may come back at any
   * time, so `retryAfterMs` is a short hint, about a second.
   */
  readonly onlyHeld?: true;
  /** Milliseconds, rounded up, until the limit is unused again. */
  readonly resetAfterMs: number;
  /** Only if an allowed request leaves nothing of a sliding window or log: milliseconds until its next unit. */
  readonly nextUnitAfterMs?: number;
  /**
   * Milliseconds, rounded up, that an allowed request must wait before it proceeds. Only leaky buckets set it above 0.
   */
  readonly delayMs: number;
  /** Whether the request was allowed although it exceeds a soft limit. */
  readonly soft: boolean;
  /** Whether a limit is now used to the policy's `nearLimit` or more. */
  readonly nearLimit: boolean;
  /** Whether the limits denied the request and only shadow mode allowed it. As a denial, it took nothing. */
  readonly shadow: boolean;
  /** Origin of the decision. "fail-open", "fail-closed" and "fallback" mean that the store did not answer. */
  readonly source: Source;
  /** The `thresholds` that this call has reached, in any of its keys. Absent if there are none, also in `parts`. */
  readonly crossed?: readonly Crossing[];
  /** Only from `peek`: the numbers of every limit of the policy. */
  readonly limits?: readonly LimitStatus[];
  /**
   * Only for a list: the own decision of each request, in their order. After a denial, those of the other requests may
   * be undefined.
   */
  readonly parts?: readonly (Decision | undefined)[];
}

/** A decision on its way from a store to the call, which removes the added fields. */
export interface StoreDecision extends Decision {
  /** In a denial: the next one may start a block, so it must reach the store instead of a cache. */
  readonly mayStartBlock?: true;
  /** In the denial of a call that waits for its turn: another limiter has an older such call for this key. */
  readonly isBehind?: true;
}

/** The numbers of one limit of a policy, all at the instant of the decision. */
export interface LimitStatus {
  readonly name: string;
  /** Absent if the limit has none. */
  readonly unit?: string;
  /** Its capacity, count or permits, in units. */
  readonly limit: number;
  /** Units still available. */
  readonly remaining: number;
  /** Milliseconds, rounded up, until the limit is unused again. */
  readonly resetAfterMs: number;
}

/** Returns a decision whose `crossed` has these thresholds. If there are none, the field is removed. */
export function withCrossed(decision: Decision, crossed?: readonly Crossing[]): Decision {
  if (crossed?.length) return { ...decision, crossed };
  if (decision.crossed === undefined) return decision;

  const { crossed: _, ...rest } = decision;
  return rest;
}

/** Removes the fields that StoreDecision adds, which no caller may see. */
export function withoutStoreFields(decision: StoreDecision): Decision {
  if (!decision.mayStartBlock && !decision.isBehind) return decision;

  const { mayStartBlock: _block, isBehind: _isBehind, ...rest } = decision;
  return rest;
}

/** Creates the decision for an `unlimited` key. Nothing is counted. */
export function createUnlimited(policy: string, key: string): Decision {
  return {
    allowed: true,
    policy,
    key,
    limitName: "unlimited",
    limit: MAX_UNITS,
    remaining: MAX_UNITS,
    retryAfterMs: 0,
    resetAfterMs: 0,
    delayMs: 0,
    soft: false,
    nearLimit: false,
    shadow: false,
    source: "local",
  };
}

interface BlockTerms {
  /** Milliseconds until the request could be allowed; Infinity for never. */
  readonly retryMs: number;
  /** Milliseconds until the block ends; Infinity for never. */
  readonly leftMs: number;
  /** Whether the policy is in shadow mode, so that the request is allowed nevertheless. */
  readonly shadow?: boolean;
}

/** Creates the decision for a `blocked` key. Nothing is counted. */
export function createBlocked(
  policy: string,
  key: string,
  { retryMs, leftMs, shadow = false }: BlockTerms,
): Decision {
  const retryAfterMs = Number.isFinite(retryMs) ? retryMs : null;
  return {
    allowed: shadow,
    policy,
    key,
    limitName: BLOCKED,
    limit: 0,
    remaining: 0,
    retryAfterMs: shadow ? 0 : retryAfterMs,
    resetAfterMs: leftMs === Number.POSITIVE_INFINITY ? 0 : leftMs,
    delayMs: 0,
    soft: false,
    nearLimit: true,
    shadow,
    source: "local",
  };
}

/** The longest time that a denial is remembered under an id, in microseconds. take.lua has the same number. */
const MAX_DENIAL_US = 10_000_000;

/**
 * Returns how long a denial is remembered under the id of its request, in microseconds: until its time to retry. The
 * maximum is short, because only retries after a timeout need it: a denial took nothing, so it can be decided anew.
 * @param retryAfterMs of the denial; null if no wait helps.
 */
export function denialTtlUs(retryAfterMs: number | null): number {
  return retryAfterMs === null ? MAX_DENIAL_US : Math.min(1_000 * retryAfterMs, MAX_DENIAL_US);
}

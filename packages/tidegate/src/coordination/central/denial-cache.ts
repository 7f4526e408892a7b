// Caches the denials of a shared store, so that a key under attack costs the store a call now and then instead of one
// per request. The cache never allows a request. Each answer is one decision of the store, never a mix of several.
// Times are microseconds on this node's clock.

import {
  type Decision,
  isBlocked,
  type StoreDecision,
  withCrossed,
} from "../../decisions/decision.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { isNever, isSamePolicy, type Policy } from "../../policy/policy.ts";
import type { Part } from "../../ports/store.ts";
import { GenerationalMap } from "./generational-map.ts";
import { RecentChanges } from "./recent-changes.ts";

const MAX_DENIALS = 20_000;
/** A denial is fresh for this long. After that, the store is asked again, since another node may have reset the key. */
const FRESH_US = 900_000;

/**
 * How old a cached denial may be. It must be "fresh" while the store can be asked instead. In an outage or overload,
 * a denial of "any age" holds until its time to retry, unless the store has allowed the key since.
 */
export type DenialAge = "fresh" | "any age";

interface CachedDenial {
  readonly policy: Policy;
  readonly cost: number;
  readonly decision: Decision;
  /** When the store was called. */
  readonly askedAt: number;
  /** When the limit allows the cost, unless a refund or reset comes first. Infinity if it never does. */
  readonly expiresAt: number;
  /** When the store was last asked in the background whether the denial still holds. */
  recheckedAt?: number;
}

export class DenialCache {
  readonly #isEnabled: boolean;
  readonly #denials: GenerationalMap<CachedDenial>;
  /** The keys that were just refunded or reset. A denial that was on its way meanwhile is out of date. */
  readonly #recentChanges: RecentChanges;

  constructor(maxDenials = MAX_DENIALS) {
    const generationSize = Math.ceil(maxDenials / 2);
    this.#isEnabled = generationSize > 0;
    this.#denials = new GenerationalMap(generationSize);
    this.#recentChanges = new RecentChanges(generationSize);
  }

  static createDisabled(): DenialCache {
    return new DenialCache(0);
  }

  /** Whether nothing was cached since the last clear(), so that find() can be skipped. */
  get isEmpty(): boolean {
    return this.#denials.isUnused;
  }

  get size(): number {
    return this.#denials.size;
  }

  accepts(policy: Policy): boolean {
    return this.#isEnabled && isCacheable(policy);
  }

  /** For an answer that is cached elsewhere: whether it is fresh, and this node has not changed its key since. */
  mayRepeat({ policy, key }: Part, askedAt: number, now: number): boolean {
    const isFresh = now >= askedAt && now < askedAt + FRESH_US;
    return isFresh && !this.#recentChanges.hasChangedSince(policy, key, askedAt);
  }

  /** Returns the cached denial of a cost, with its times reduced by its age. The arguments are positional for speed. */
  find(
    policy: Policy,
    key: string,
    cost: number,
    now: number,
    maxAge: DenialAge,
  ): Decision | undefined {
    const denial = this.#denials.get(policy.name, key);
    if (denial === undefined || !isSamePolicy(denial.policy, policy)) return undefined;
    if (!coversCost(denial, cost, maxAge) || !isInForce(denial, now, maxAge)) return undefined;

    // Under 100 an hour and 5 a second, a cost of 6 is never possible. A denial by the hourly limit cannot show that.
    const hidesImpossibleCost = !showsImpossible(denial.decision, cost) && isNever(policy, cost);
    return hidesImpossibleCost ? undefined : repeatDenial(denial, cost, now);
  }

  /** Caches a decision if it is a denial, and if the key has not changed since the store was asked. */
  add(policy: Policy, key: string, cost: number, decision: StoreDecision, askedAt: number): void {
    if (decision.allowed || !this.accepts(policy)) return;
    if (this.#recentChanges.hasChangedSince(policy, key, askedAt)) return;

    // A key that was cut out of a longer string would keep all of that string in memory.
    const keyCopy = ownCopy(key);
    // Crossed thresholds are reported once, and must not be repeated from the cache.
    const cached = { ...withCrossed(decision), key: keyCopy };
    const expiresAt = expiryOf(decision, askedAt);
    this.#denials.set(policy.name, keyCopy, { policy, cost, decision: cached, askedAt, expiresAt });
  }

  /**
   * Drops a key's denial if a later answer of the store contradicts it, as after a reset through another node.
   * Otherwise, the denial would come back at the next timeout, and last until its time to retry.
   */
  dropIfRefuted({ policy, key, cost }: Part, decision: Decision, askedAt: number): void {
    if (!decision.allowed || this.isEmpty) return;

    const denial = this.#denials.get(policy.name, key);
    if (denial === undefined || !isSamePolicy(denial.policy, policy)) return;
    // The answers to concurrent calls may arrive in any order.
    if (askedAt <= denial.askedAt) return;

    // A key that was denied 50 units may well be allowed 1. That refutes the denial only if 50 are left now.
    const hasRoomForDeniedCost = Math.max(cost, decision.remaining) >= denial.cost;
    // An answer about another limit, or after a block, does not show what is left. In doubt, we serve the caller.
    const isAboutOtherLimit = decision.limitName !== denial.decision.limitName;
    if (hasRoomForDeniedCost || isAboutOtherLimit) this.#denials.delete(policy.name, key);
  }

  /** If it is time to ask the store about a key's denial again, returns its cost. The caller must then do so. */
  claimRecheck(policy: Policy, key: string, now: number): number | undefined {
    const denial = this.#denials.get(policy.name, key);
    if (denial === undefined) return undefined;

    const lastAskedAt = denial.recheckedAt ?? denial.askedAt;
    if (now < lastAskedAt + FRESH_US) return undefined;

    denial.recheckedAt = now;
    return denial.cost;
  }

  /** Drops the denial of a key that has changed, as by a refund, and ignores answers to calls made before `now`. */
  drop(policy: Policy, key: string, now: number): void {
    if (!isCacheable(policy)) return;

    this.#denials.delete(policy.name, key);
    this.#recentChanges.record(policy, key, now);
  }

  clear(): void {
    this.#denials.clear();
  }
}

/** The permits of a concurrency limit may be released at any time, so its denials do not last. */
function isCacheable(policy: Policy): boolean {
  return !policy.hasPermits;
}

/** Whether a denial of one cost can answer a request for another. */
function coversCost(denial: CachedDenial, cost: number, maxAge: DenialAge): boolean {
  // A smaller cost may be allowed, unless the key is blocked.
  if (cost < denial.cost) return isBlocked(denial.decision);

  // A denial of cost 0 only shows a block. The limits may make a real cost wait longer, so the store should answer.
  if (denial.cost === 0 && cost > 0) return maxAge === "any age";
  return true;
}

function isInForce(denial: CachedDenial, now: number, maxAge: DenialAge): boolean {
  const wasClockSetBack = now < denial.askedAt;
  if (wasClockSetBack || now >= denial.expiresAt) return false;

  return maxAge === "any age" || now < denial.askedAt + FRESH_US;
}

function expiryOf({ mayStartBlock, retryAfterMs }: StoreDecision, askedAt: number): number {
  // If the next denial may start a block, it must reach the store. So this one expires at once, and is cached only to
  // replace an earlier one.
  if (mayStartBlock) return askedAt;
  return askedAt + (retryAfterMs ?? Number.POSITIVE_INFINITY) * 1_000;
}

/** Whether a denial's own numbers show that no wait can allow a cost. */
function showsImpossible({ limit, retryAfterMs }: Decision, cost: number): boolean {
  return retryAfterMs === null || (limit > 0 && cost > limit);
}

function repeatDenial({ decision, askedAt }: CachedDenial, cost: number, now: number): Decision {
  const { retryAfterMs, resetAfterMs } = decision;
  const ageMs = Math.floor((now - askedAt) / 1_000);
  const canRetry = retryAfterMs !== null && !showsImpossible(decision, cost);
  return {
    ...decision,
    retryAfterMs: canRetry ? retryAfterMs - ageMs : null,
    resetAfterMs: Math.max(resetAfterMs - ageMs, 0),
    source: "cache",
  };
}

// Caches denials, so that a key under attack costs the store a call now and then instead of one per request. The cache
// never allows a request. Each answer is one decision of the store, never a mix of several.

import {
  type Decision,
  isBlocked,
  type StoreDecision,
  withCrossed,
} from "../../decisions/decision.ts";
import { getOrCreate } from "../../platform/collections.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { isNever, isSamePolicy, type Policy } from "../../policy/policy.ts";

/** Maximum number of denials. The oldest are dropped first. */
const MAX_DENIALS = 20_000;

/** Microseconds after which the store is asked again, since another node may have reset the key or refunded units. */
const FRESH_US = 900_000;

/** Longer than any call to the store can take. */
const FLIGHT_US = 2_000_000;

interface CachedDenial {
  readonly policy: Policy;
  readonly cost: number;
  readonly decision: Decision;
  /** When the store was called, on this node's clock. */
  readonly askedAt: number;
  /** When the limit allows the cost, unless a refund or reset comes first. Infinity: never. */
  readonly until: number;
  /** When the store was last asked in the background whether it still holds. */
  recheckedAt?: number;
}

/** Denials by policy name and key. */
type Denials = Map<string, Map<string, CachedDenial>>;

export class DenialCache {
  /** Whether the cache is empty, so that `find` can be skipped. */
  isEmpty = true;
  readonly #half: number;
  /** When the younger half is full, the older one is dropped as a whole. */
  #young: Denials = new Map();
  #old: Denials = new Map();
  #youngSize = 0;
  /** When each key last changed, by "policy:key", also in two halves. Kept separately, so that they evict no denial. */
  #changes = new Map<string, number>();
  #oldChanges = new Map<string, number>();
  #changesSince = 0;

  constructor(maxDenials = MAX_DENIALS) {
    this.#half = Math.ceil(maxDenials / 2);
  }

  /** Number of cached denials. */
  get size(): number {
    return sizeOf(this.#young) + sizeOf(this.#old);
  }

  /**
   * Caches a denial, unless the policy has a concurrency limit: its permits may be released at any time.
   * @param askedAt when the store was called, in microseconds.
   */
  add(policy: Policy, key: string, cost: number, decision: StoreDecision, askedAt: number): void {
    if (decision.allowed || policy.hasPermits || this.#half === 0) return;
    const retryMs = decision.retryAfterMs ?? Number.POSITIVE_INFINITY;
    const until = decision.mayStartBlock ? askedAt : askedAt + retryMs * 1_000;
    const name = `${policy.name}:${key}`;
    const changedAt = this.#changes.get(name) ?? this.#oldChanges.get(name);
    if (changedAt !== undefined) {
      // The call began before the key changed, so its denial may be out of date. If the difference is longer than a
      // call can take, the clock was stepped back.
      const ageUs = changedAt - askedAt;
      if (ageUs >= 0 && ageUs < FLIGHT_US) return;
    }
    const keyCopy = ownCopy(key);
    this.#set(keyCopy, {
      policy,
      cost,
      decision: { ...withCrossed(decision), key: keyCopy },
      askedAt,
      until,
    });
  }

  /**
   * Returns the cached denial of a cost, with its times reduced by its age.
   * @param down whether the store is unavailable. Nobody can then change the key, so a denial holds until its time to
   * retry.
   */
  find(
    policy: Policy,
    key: string,
    cost: number,
    now: number,
    down: boolean,
  ): Decision | undefined {
    const denial = this.#get(policy.name, key);
    if (denial === undefined || !isSamePolicy(denial.policy, policy)) return undefined;
    const { askedAt, until, decision } = denial;
    // A smaller cost may be allowed, unless the key is blocked.
    if (cost < denial.cost && !isBlocked(decision)) return undefined;
    // A denial of cost 0 cannot answer a real check: the limits may need a longer wait than the block that it found.
    if (denial.cost === 0 && cost > 0 && !down) return undefined;
    // `now` is before `askedAt` if the clock was stepped back.
    if (now < askedAt || now >= until) return undefined;
    if (!down && now >= askedAt + FRESH_US) return undefined;
    const { limit, retryAfterMs } = decision;
    const never = retryAfterMs === null || (limit > 0 && cost > limit);
    // Another limit can never allow this cost, and its numbers are not cached.
    if (!never && isNever(policy, cost)) return undefined;
    const ageMs = Math.floor((now - askedAt) / 1_000);
    return {
      ...decision,
      retryAfterMs: never ? null : retryAfterMs - ageMs,
      resetAfterMs: Math.max(decision.resetAfterMs - ageMs, 0),
      source: "cache",
    };
  }

  /** Returns the cost of a key's denial if it is time to ask the store again. The caller must then do so. */
  beginRecheck(policy: Policy, key: string, now: number): number | undefined {
    const denial = this.#get(policy.name, key);
    if (denial === undefined || now < (denial.recheckedAt ?? denial.askedAt) + FRESH_US)
      return undefined;
    denial.recheckedAt = now;
    return denial.cost;
  }

  /** Drops the denial of a key that has changed, as by a refund, and ignores answers to calls made before `now`. */
  drop(policy: Policy, key: string, now: number): void {
    // Nothing is cached for these policies.
    if (policy.hasPermits) return;
    if (this.#young.get(policy.name)?.delete(key)) this.#youngSize -= 1;
    this.#old.get(policy.name)?.delete(key);
    if (this.#changes.size >= this.#half || Math.abs(now - this.#changesSince) >= FLIGHT_US) {
      this.#oldChanges = this.#changes;
      this.#changes = new Map();
      this.#changesSince = now;
    }
    this.#changes.set(`${policy.name}:${ownCopy(key)}`, now);
  }

  clear(): void {
    this.#young = new Map();
    this.#old = new Map();
    this.#youngSize = 0;
    this.isEmpty = true;
  }

  #get(policyName: string, key: string): CachedDenial | undefined {
    return this.#young.get(policyName)?.get(key) ?? this.#old.get(policyName)?.get(key);
  }

  #set(key: string, denial: CachedDenial): void {
    const { name } = denial.policy;
    const keys = getOrCreate(this.#young, name, () => new Map());
    if (!keys.has(key)) this.#youngSize += 1;
    keys.set(key, denial);
    this.isEmpty = false;
    if (this.#youngSize < this.#half) return;
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngSize = 0;
  }
}

function sizeOf(denials: Denials): number {
  let size = 0;
  for (const keys of denials.values()) size += keys.size;
  return size;
}

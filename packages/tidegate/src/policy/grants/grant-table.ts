// The grants of a limiter. A grant gives one key extra units for one period, such as 500 more for this month. It has no
// count of its own: it only raises the number of a calendar window. That happens last, after the plan and the override
// have chosen the limits, so a grant survives a change of either.

import { MAX_UNITS } from "../../options/options.ts";
import { getOrCreate } from "../../platform/collections.ts";
import { LargeMap } from "../../platform/large-map.ts";
import { memoize } from "../../platform/memoize.ts";
import { countedKey } from "../counted-key.ts";
import { createLimitSet, type LimitSet } from "../limit-set.ts";
import { findRaised, type Grant, type GrantEntry, toUs } from "./granted-window.ts";

/** Extra units for one key, on top of a calendar window. */
export interface GrantOptions {
  /** 1 to 128 characters, such as the number of an order. A key gets one grant for each id. */
  readonly id: string;
  /** A whole number above 0. */
  readonly units: number;
  /** The name or id of the calendar window. Required if the key, the policy or any plan has several. */
  readonly limit?: string | undefined;
  /** The grant is for the period that contains this time: ISO 8601, or milliseconds since the epoch. Default: now. */
  readonly at?: string | number | undefined;
  /**
   * The end of the key's billing period, in the same form. Default: that of the key's plan or, if neither the request
   * nor an override has one, the latest among all plans. A plan with shorter periods has the grant in only one of them.
   *
   * This is no expiry date: pass the `periodEnd` from `usage`. A date in the key's next period gives the units twice,
   * and a date beyond the longest period of any plan is rejected.
   */
  readonly periodEnd?: string | number | undefined;
}

/** Identifies a grant. */
export type GrantName = Readonly<Record<"policy" | "key" | "id", string>>;

/**
 * The id of a grant is an idempotency key. A webhook may be delivered again some days into the next period, so a grant
 * is kept for a week after its end.
 */
const KEEP_ENDED_US = 7 * 86_400_000_000;
/** A cache of raised limits needs at most one entry for each key with grants. With this many more, it is cleared. */
const MAX_STALE_SETS = 10_000;
/** Each call of set() sweeps this many keys. It adds at most one, so ended grants cannot pile up. */
const KEYS_PER_SWEEP = 2;

const NO_GRANTS: ReadonlyMap<string, GrantEntry> = new Map();

export class GrantTable {
  /** The policies that have or had a grant. Checks of the others need no lookup. Only this class adds to it. */
  readonly policies = new Set<string>();
  /** By "policy:key", and then by id. */
  readonly #byKey = new LargeMap<Map<string, GrantEntry>>();
  /**
   * For each list of limits: its raised versions, by their extra units. Equal grants must share one result, because
   * cached denials compare limits by reference.
   */
  readonly #raisedSetsOf = memoize((_limits: LimitSet) => new Map<string, LimitSet>());

  /** Returns the grants of a key by their ids, including those that have ended lately. */
  of(policy: string, key: string): ReadonlyMap<string, GrantEntry> {
    if (!this.policies.has(policy)) return NO_GRANTS;
    return this.#byKey.get(joinPolicyAndKey(policy, key)) ?? NO_GRANTS;
  }

  /** Adds or replaces a grant; undefined deletes it. */
  set({ policy, key, id }: GrantName, grant: Grant | undefined, nowUs: number): void {
    const grants = getOrCreate(this.#byKey, joinPolicyAndKey(policy, key), () => new Map());
    if (grant === undefined) {
      grants.delete(id);
    } else {
      grants.set(id, { ...grant, atUs: toUs(grant.at), periodEndUs: toUs(grant.periodEnd) });
    }
    this.policies.add(policy);

    for (let count = 0; count < KEYS_PER_SWEEP; count += 1) {
      this.#sweepNextKey(nowUs);
    }
  }

  /** Returns the limits of a key, raised by its grants; `limits` itself if none applies now. */
  raise(limits: LimitSet, key: string, nowUs: number): LimitSet {
    const extraUnits = sumGrants(limits, this.of(limits.base.name, key), nowUs);
    return extraUnits === undefined ? limits : this.#getOrCreateRaised(limits, extraUnits);
  }

  #getOrCreateRaised(limits: LimitSet, extraUnits: readonly number[]): LimitSet {
    const byExtraUnits = this.#raisedSetsOf(limits);
    if (byExtraUnits.size > this.#byKey.size + MAX_STALE_SETS) byExtraUnits.clear();
    return getOrCreate(byExtraUnits, extraUnits.join(), () => addUnits(limits, extraUnits));
  }

  /** Deletes the long-ended grants of one key. The keys take turns. */
  #sweepNextKey(nowUs: number): void {
    const next = this.#byKey.nextInTurn();
    if (next === undefined) return;

    const [policyAndKey, grants] = next;
    for (const [id, { periodEndUs }] of grants) {
      if (periodEndUs + KEEP_ENDED_US < nowUs) grants.delete(id);
    }
    if (grants.size === 0) this.#byKey.delete(policyAndKey);
  }
}

function joinPolicyAndKey(policy: string, key: string): string {
  return `${policy}:${countedKey(key)}`;
}

/** Returns the extra units by limit. For speed, it returns undefined instead of an array if no grant applies. */
function sumGrants(
  limitSet: LimitSet,
  grants: ReadonlyMap<string, GrantEntry>,
  nowUs: number,
): number[] | undefined {
  let extraUnits: number[] | undefined;
  for (const grant of grants.values()) {
    const index = findRaised(limitSet, grant, nowUs);
    if (index < 0) continue;

    extraUnits ??= limitSet.limits.map(() => 0);
    extraUnits[index]! += grant.units;
  }
  return extraUnits;
}

function addUnits(limitSet: LimitSet, extraUnits: readonly number[]): LimitSet {
  const limits = limitSet.limits.map((limit, index) => {
    const extra = extraUnits[index];
    return extra ? { ...limit, limit: Math.min(limit.limit + extra, MAX_UNITS) } : limit;
  });
  return {
    ...createLimitSet(limitSet, { limits, names: limitSet.names }),
    withoutGrants: limitSet,
  };
}

// The grants of a limiter. A grant has no count of its own: it raises a calendar window for one key and one period.
// It is added last, after the plan and the override have chosen the limits, so it survives a change of either.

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

/** A webhook may be delivered again some days into the next period, so an id is remembered for a week longer. */
const KEEP_ENDED_US = 7 * 86_400_000_000;
/** Beyond one for each key: after a rollover, every key may have another sum. */
const SPARE_RAISED_SETS = 10_000;
const NO_GRANTS: ReadonlyMap<string, GrantEntry> = new Map();

export class GrantTable {
  /** By "policy:key", and then by id. */
  readonly #keys = new LargeMap<Map<string, GrantEntry>>();
  /** The policies that have or had a grant. Checks of the others need no lookup. */
  readonly policies = new Set<string>();
  /** Equal grants share one result, because cached denials compare limits by reference. */
  readonly #raisedSets = memoize((_base: LimitSet) => new Map<string, LimitSet>());

  /** Returns the grants of a key by their ids, including those that have ended lately. */
  of(policy: string, key: string): ReadonlyMap<string, GrantEntry> {
    return (this.policies.has(policy) && this.#keys.get(nameOf(policy, key))) || NO_GRANTS;
  }

  /** Replaces a grant; undefined deletes it. */
  set({ policy, key, id }: GrantName, grant: Grant | undefined, nowUs: number): void {
    const grants = getOrCreate(this.#keys, nameOf(policy, key), () => new Map());
    if (grant === undefined) grants.delete(id);
    else grants.set(id, { ...grant, atUs: toUs(grant.at), periodEndUs: toUs(grant.periodEnd) });
    this.policies.add(policy);
    this.#dropSomeEnded(nowUs);
  }

  /** Returns the limits of a key with its grants. */
  raise(set: LimitSet, key: string, nowUs: number): LimitSet {
    let extras: number[] | undefined;
    for (const grant of this.of(set.base.name, key).values()) {
      const index = findRaised(set, grant, nowUs);
      if (index < 0) continue;
      extras ??= set.limits.map(() => 0);
      extras[index]! += grant.units;
    }
    if (extras === undefined) return set;
    const known = this.#raisedSets(set);
    if (known.size > this.#keys.size + SPARE_RAISED_SETS) known.clear();
    return getOrCreate(known, extras.join(), () => addUnits(set, extras));
  }

  /** Visits two keys for each one that is set, so ended grants cannot pile up. */
  #dropSomeEnded(nowUs: number): void {
    for (let count = 0; count < 2; count += 1) {
      const next = this.#keys.nextInTurn();
      if (next === undefined) continue;
      const [name, grants] = next;
      for (const [id, { periodEndUs }] of grants)
        if (periodEndUs + KEEP_ENDED_US < nowUs) grants.delete(id);
      if (grants.size === 0) this.#keys.delete(name);
    }
  }
}

export type GrantName = Readonly<Record<"policy" | "key" | "id", string>>;

const nameOf = (policy: string, key: string) => `${policy}:${countedKey(key)}`;

function addUnits(set: LimitSet, extras: readonly number[]): LimitSet {
  const limits = set.limits.map((limit, index) =>
    extras[index] ? { ...limit, limit: Math.min(limit.limit + extras[index], MAX_UNITS) } : limit,
  );
  return { ...createLimitSet(set, { limits, names: set.names }), withoutGrants: set };
}

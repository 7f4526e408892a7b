// The terms of a register, a node's running total for one key: the limits under which it counts, and how long it lives.
// They are fixed at its first write. If the key's limits change, its writer starts a new register.

import { memoize } from "../../../platform/memoize.ts";
import { SECOND_US } from "../../../platform/time-units.ts";
import type { Policy } from "../../../policy/policy.ts";
import { type LimitIds, limitIdsOf, NO_IDS } from "./limit-ids.ts";

export interface RegisterTerms {
  /** Identifies the writer's limits, because a reader may have other ones. */
  readonly ids: LimitIds;
  /** The time to live, as an exponent: the register expires `2 ** life` seconds after its last write. */
  readonly life: number;
}

/** The terms of a register before its first write. */
export const NO_TERMS: RegisterTerms = { ids: NO_IDS, life: 0 };

/**
 * A register lives for this many windows of its longest limit. Its units matter for two: as a bucket's debt, or as the
 * previous count of a sliding window. The rest is a margin, because calendar windows vary.
 */
const LIFE_IN_WINDOWS = 2.25;

const MAX_UINT32 = 2 ** 32 - 1;

const knownTermsOf = memoize((_ids: LimitIds): RegisterTerms[] => []);

/** Returns a shared object, because the registers of all keys with the same limits have the same terms. */
export function termsOf(ids: LimitIds, life: number): RegisterTerms {
  const known = knownTermsOf(ids);
  for (const terms of known) {
    if (terms.life === life) return terms;
  }

  const terms = { ids, life };
  known.push(terms);
  return terms;
}

/** Returns the terms of the registers that this node writes under a policy. */
export const termsOfPolicy = memoize(({ limits }: Policy): RegisterTerms => {
  const longestWindowUs = Math.max(0, ...limits.map(({ windowUs }) => windowUs));
  return termsOf(limitIdsOf(limits), encodeLife(LIFE_IN_WINDOWS * longestWindowUs));
});

/** Equal terms are usually one object, but not always: the cache of ids is bounded. */
export function areSameTerms(first: RegisterTerms, second: RegisterTerms): boolean {
  return first.ids.text === second.ids.text && first.life === second.life;
}

export function timeToLiveUs({ life }: RegisterTerms): number {
  return SECOND_US * 2 ** life;
}

/** Returns the exponent of the next power of two above a duration in seconds: 8 for 135 s. */
function encodeLife(us: number): number {
  const seconds = Math.min(us / SECOND_US, MAX_UINT32);
  return 32 - Math.clz32(seconds);
}

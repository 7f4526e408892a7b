// Finds, releases and extends permits in memory. A permit is a request's share of a concurrency limit, under an id.
//
// A permit is normally part of its key's state. But if the store was full when it was taken, it is in the count that
// the key shares with other keys. So each search tries both locations.
//
// A key may be stored under other limits than a call names, and must be converted before its permits can be used. A
// take converts its keys in any case, so its search may do that too. But a release or an extension with an unknown id
// must leave the key as it is. So these two first look for the permit read-only, and convert only if it may be there.

import { sameRules } from "../../algorithms/compare-limits.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { extendPermit, findPermit, releasePermit } from "../../algorithms/state/key-state.ts";
import { metadataOf } from "../../algorithms/state/metadata.ts";
import { arePermits, type PermitHeld } from "../../algorithms/state/permits.ts";
import type { State } from "../../algorithms/state/state.ts";
import type { Outcome, Part } from "../../ports/store.ts";
import { advanceState } from "./key-steps.ts";
import { type KeySpace, permitName } from "./tables/key-space.ts";
import { type KeyLocation, stateAt } from "./tables/policy-tables.ts";

/** Does something with a permit in a key's state. Returns false or undefined if the permit is not there. */
type PermitAction<Result> = (
  limits: readonly CompiledLimit[],
  keyState: State,
  name: string,
) => Result;

export class KeyPermits {
  readonly #space: KeySpace;

  constructor(space: KeySpace) {
    this.#space = space;
  }

  /** Finds the permit that a repeated take may hold already. Converts the key whether or not it has the permit. */
  find(part: Part, id: string, now: number): PermitHeld | undefined {
    return part.policy.hasPermits ? this.#convertAndApply(findPermit, part, id, now) : undefined;
  }

  /** Of the permits that the parts hold under an id, returns the one that ends first. */
  findFirstToEnd(parts: readonly Part[], id: string | undefined, now: number): Outcome["held"] {
    if (id === undefined) return undefined;

    let first: Outcome["held"];
    for (const part of parts) {
      const permit = this.find(part, id, now);
      if (permit === undefined) continue;

      const leftUs = permit.expiresAt - now;
      if (first === undefined || leftUs < first.leftUs) {
        first = { units: permit.units, leftUs };
      }
    }
    return first;
  }

  /** Returns whether the key held the permit. */
  release(part: Part, id: string, now: number): boolean {
    if (!this.#mayHold(part, id, now)) return false;
    return this.#convertAndApply(releasePermit, part, id, now) === true;
  }

  /** Restarts the ttl of a permit. Returns whether the key held it. */
  extend(part: Part, id: string, now: number): boolean {
    if (!this.#mayHold(part, id, now)) return false;
    return this.#convertAndApply(extendPermit, part, id, now) === true;
  }

  /** Applies an action at the key's own location, or else at its shared one. */
  #convertAndApply<Result>(
    action: PermitAction<Result>,
    { policy, key }: Part,
    id: string,
    now: number,
  ): Result | undefined {
    const applyAt = (location: KeyLocation | undefined) => {
      if (location === undefined) return undefined;
      const state = stateAt(location, now);
      advanceState(policy, state);
      return action(policy.limits, state, permitName(location, key, id));
    };

    const ownResult = applyAt(this.#space.findAndConvert(policy, key, now));
    if (ownResult) return ownResult;
    return applyAt(this.#space.findShared(policy, key, now));
  }

  /** The read-only search. It does not look into a shared count: if the key has one, the permit may be there. */
  #mayHold(part: Part, id: string, now: number): boolean {
    const state = this.#readConvertedState(part, now);
    if (state !== undefined && containsPermit(state, id, now)) return true;
    return part.policy.hasPermits && this.#space.hasShared(part.policy, part.key);
  }

  /** If the key has other limits, returns a converted copy: only a permit that outlasts the conversion counts. */
  #readConvertedState({ policy, key }: Part, now: number): State | undefined {
    const location = this.#space.findAsStored(policy, key);
    if (location === undefined) return undefined;

    const hasSameLimits = sameRules(location.table.limitsOf(location.slot), policy.limits);
    return hasSameLimits ? stateAt(location, now) : this.#space.read(policy, key, now);
  }
}

/** Also searches the counts of limits that are no longer in force. */
function containsPermit(keyState: State, id: string, now: number): boolean {
  const hasPermit = (entries: object | undefined) =>
    arePermits(entries) && (entries.find(id)?.expiresAt ?? 0) > now;

  if (keyState.entries?.some(hasPermit)) return true;
  return metadataOf(keyState).inactive.some(({ entries }) => hasPermit(entries?.[0]));
}

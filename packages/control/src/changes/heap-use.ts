// Estimates how much of the heap policies and changes take. `npm run bench -- heap` compares the numbers with a
// real service, and the tests in test/behaviour/sizes fill small heaps up to the limits that follow from them.

import type { Limit, OverrideOptions, PolicyOptions } from "tidegate";
import type { Steps } from "../base/slices.ts";
import type { Change } from "./change.ts";

const POLICY_BYTES = 5_400;
/** A compiled list of limits: that of a policy, or of a plan. */
const LIST_BYTES = 1_500;
const LIMIT_BYTES = 650;
/** An override in the table of its policy, without its key and its limits. */
export const OVERRIDE_BYTES = 304;
/** What an override with limits needs to compile them again, and its share of the cache of compiled ones. */
const EFFECT_BYTES = 500;
/** A change in the log, beside its JSON. */
export const CHANGE_BYTES = 280;
/** The factor from the JSON of a policy to its compiled form. */
const COMPILED_PER_JSON_BYTE = 32;

export function* weighPolicies(policies: Readonly<Record<string, PolicyOptions>>): Steps<number> {
  let bytes = 0;
  for (const { limits = [], plans = {}, overrides = [] } of Object.values(policies)) {
    bytes += POLICY_BYTES + weighList(limits);
    for (const plan of Object.values(plans)) bytes += weighList(plan);
    for (const override of overrides) {
      bytes += weighOverride(override) + Buffer.byteLength(override.key);
      yield;
    }
    yield;
  }
  return bytes;
}

function weighList(limits: readonly Limit[]): number {
  return LIST_BYTES + LIMIT_BYTES * limits.length;
}

function weighOverride({ limits }: Pick<OverrideOptions, "limits">): number {
  if (limits === undefined) return OVERRIDE_BYTES;
  return OVERRIDE_BYTES + EFFECT_BYTES + LIMIT_BYTES * limits.length;
}

/** Returns the bytes that a change takes while it is in force, beside its entry in the log. */
export function weighEffect({ kind, isSet, after }: Change): number {
  if (!isSet) return 0;
  if (kind === "policy")
    return POLICY_BYTES + COMPILED_PER_JSON_BYTE * JSON.stringify(after).length;

  // The value of a stored change has not been validated yet.
  const { limits } = after as { limits?: unknown };
  return weighOverride(Array.isArray(limits) ? { limits } : {});
}

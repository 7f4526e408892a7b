// An "entry" is a policy that is ready for requests: it is compiled, and has its store.
//
// An entry has a LimitSet for its own limits and for each plan. A store sees neither. It gets a `Policy`, which is
// those limits of one LimitSet that count the same unit.

import type { LimitChoice } from "../../limiter.ts";
import type { CompiledPolicy } from "../../policy/compile-policy.ts";
import type { LimitSet } from "../../policy/limit-set.ts";
import type { OverrideTable } from "../../policy/overrides/override-table.ts";
import { createChooser, limitSetsOf, type Plans } from "../../policy/plans.ts";
import type { Policy } from "../../policy/policy.ts";
import type { CoordinationName, PolicyOptions } from "../../policy/policy-options.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { PolicyStore } from "../../ports/store.ts";
import { type CountedTarget, targetWithoutOverride } from "./target.ts";

/** The definition from which an entry is built. The entry keeps it, so that it can be copied and rebuilt. */
export interface EntrySource {
  /** The application's options. Undefined if the limiter has received the policy in its compiled form. */
  readonly written: PolicyOptions | undefined;
  readonly compiled: CompiledPolicy;
}

export interface PolicyEntry extends EntrySource {
  readonly name: string;
  readonly coordination: CoordinationName;
  readonly store: PolicyStore;
  /** The policy's own limits, as opposed to those of a plan or an override. */
  readonly limits: LimitSet;
  /** The same, in the form in which TargetFinder returns limits. Requests share it, which saves an object for each. */
  readonly defaultTarget: CountedTarget;
  readonly plans: Plans;
  readonly overrides: OverrideTable;
  /** The policy's own limits, if a plain check can pass them straight to the store. */
  readonly direct: Policy | undefined;
  /**
   * Every unit in which a key may have a count, by its suffix, such as "/tokens". Each has some limits of that unit,
   * from the policy, a plan, an override or an earlier version.
   */
  readonly units: ReadonlyMap<string, Policy>;
  /** Whether a limit of this version has a unit: one of the policy itself, of a plan or of an override. */
  readonly hasUnits: boolean;
  /** Whether an earlier version had other limits than concurrency limits, so that callers may rely on `check`. */
  readonly hadRateLimits: boolean;
  /**
   * Returns the limits of a request that names a plan or brings its own.
   * @throws TidegateError INVALID_REQUEST
   */
  readonly choose: (choice: LimitChoice) => LimitSet;
}

/** @param replaced the entry that the policy has had so far. */
export function createEntry(
  { written, compiled }: EntrySource,
  { store, coordination }: Pick<PolicyEntry, "store" | "coordination">,
  replaced: PolicyEntry | undefined,
): PolicyEntry {
  const { limits, plans, overrides, rejectChoice } = compiled;
  // Some coordinations allow no choice of limits. The compiled policy then brings a function that throws.
  const choose = rejectChoice ?? createChooser(limits, plans);

  // Keys may still have counts in the units of the replaced entry, unless the policy has moved to another store.
  const earlierUnits = replaced?.store === store ? replaced.units.values() : [];
  const current = [...listPolicies(compiled), ...overrides.units.values()];
  const units = firstBySuffix([...current, ...earlierUnits]);

  return {
    name: limits.base.name,
    limits,
    defaultTarget: targetWithoutOverride(limits),
    direct: findDirectPolicy(limits, units),
    overrides,
    store,
    coordination,
    units,
    hasUnits: countsUnits(current),
    hadRateLimits: replaced !== undefined && hasEverHadRateLimits(replaced),
    plans,
    choose,
    written,
    compiled,
  };
}

export function countsUnits(policies: Iterable<Policy>): boolean {
  return [...policies].some(({ unit }) => unit !== undefined);
}

function listPolicies({ limits, plans }: CompiledPolicy): Policy[] {
  return limitSetsOf(limits, plans).flatMap(({ policies }) => policies);
}

function hasEverHadRateLimits({ hadRateLimits, compiled }: PolicyEntry): boolean {
  return hadRateLimits || !listPolicies(compiled).every(hasOnlyPermits);
}

/** A direct check touches only one counter, and returns the store's decision as it is. */
function findDirectPolicy({ policies }: LimitSet, units: PolicyEntry["units"]): Policy | undefined {
  if (policies.length !== 1) return undefined;
  const policy = policies[0]!;

  // For a unit, the store's decision says "chat/tokens" in place of "chat". For a permit, its wait must be shortened.
  const needsCorrection = policy.suffix !== "" || policy.hasPermits;
  // Under `blockFor`, a denial must block the key in every unit.
  const blocksOtherUnits = policy.blockUs > 0 && units.size > 1;
  return needsCorrection || blocksOtherUnits ? undefined : policy;
}

function firstBySuffix(policies: readonly Policy[]): Map<string, Policy> {
  const bySuffix = new Map<string, Policy>();
  for (const policy of policies) {
    if (!bySuffix.has(policy.suffix)) bySuffix.set(policy.suffix, policy);
  }
  return bySuffix;
}

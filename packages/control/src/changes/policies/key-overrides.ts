// Computes the overrides of one key. There are up to three sources: the override that is written in the file or the
// code, a change of the key's plan, and a change that makes an exception, such as a block or a higher limit. A change
// that does not fit the policy is left out, and recorded as a problem.

import type { OverrideOptions } from "tidegate";
import { canonicalKey } from "tidegate/internal/options";
import type { Change } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { ChangeProblems } from "../change-problems.ts";
import { defineOverride, untilOf } from "../definitions.ts";
import type { FilePolicy } from "../file-policies.ts";
import { isBlockedSince, layered, optionsOf } from "../layers.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { findOverrideWarning } from "./change-warnings.ts";
import type { LivePolicy } from "./live-policy.ts";

/** A policy, and the sources of its overrides. */
export interface OverrideScope {
  readonly policy: LivePolicy;
  readonly file: FilePolicy | undefined;
  readonly log: ChangeLog;
  /** What the frontends, such as Envoy and forward auth, demand of a policy. */
  readonly rules: PolicyRules;
  readonly problems: ChangeProblems;
}

interface KeyChanges {
  readonly plan: Change | undefined;
  readonly exception: Change | undefined;
}

/**
 * Returns a key's override at a time, and those that follow as each one expires, so that no gap loses its plan. Adds
 * the problems of the key's changes to `scope.problems`.
 *
 * For example, a key on the plan "pro" that is blocked until noon gets [blocked until noon, plan "pro"].
 */
export function resolveOverrides(
  scope: OverrideScope,
  key: string,
  fromMs: number,
): OverrideOptions[] {
  const first = resolveAt(scope, key, fromMs);
  if (first === undefined) return [];
  if (first.until === undefined) return [first];
  return [first, ...resolveOverrides(scope, key, untilOf(first))];
}

/** Returns the changes in force for a key. */
export function findKeyChanges(
  { log, policy }: OverrideScope,
  key: string,
  atMs: number,
): KeyChanges {
  return {
    plan: log.inForce({ kind: "plan", policy: policy.name, key }, atMs),
    exception: log.inForce({ kind: "override", policy: policy.name, key }, atMs),
  };
}

/** Whether an override from an application's code fits the policy. A change may have removed its plan. */
export function fitsPolicy(
  { policy, rules, file }: OverrideScope,
  override: OverrideOptions,
): boolean {
  if (policy.change === undefined) return true;
  try {
    policy.checkOverride(rules, policy.adaptOverride(override, file));
    return true;
  } catch {
    return false;
  }
}

function resolveAt(scope: OverrideScope, key: string, atMs: number): OverrideOptions | undefined {
  const written = findWritten(scope, key, atMs);
  const { plan: planChange, exception: exceptionChange } = findKeyChanges(scope, key, atMs);
  const plan = acceptChange(scope, planChange);
  const isOverruled = losesToBlock(scope, exceptionChange, written);
  const exception = isOverruled ? undefined : acceptChange(scope, exceptionChange);

  const combined = layered(written, plan, exception);
  const hasNewPlan = planChange !== undefined && plan !== undefined;
  if (!hasNewPlan || combined?.limits === undefined) return combined;

  // The plan and the limits each fit the policy. If they do not fit together, the plan gives way.
  try {
    scope.policy.checkOverride(scope.rules, combined);
    return combined;
  } catch (error) {
    scope.problems.reject(planChange, error);
    return layered(written, undefined, exception);
  }
}

/** Returns the override that the file or the code has for a key, adapted to the current limits of the policy. */
function findWritten(scope: OverrideScope, key: string, atMs: number): OverrideOptions | undefined {
  const { policy, file } = scope;
  if (file?.code === undefined) {
    const override = file?.overrides.get(canonicalKey(key));
    return override && untilOf(override) > atMs ? policy.adaptOverride(override, file) : undefined;
  }

  const entry = file.code.getAt(key, 1_000 * atMs);
  if (entry === undefined) return undefined;
  // setOverride() may have been called during this build. LivePolicies.updateCode() then builds the policy again.
  const fits = entry.isOption || fitsPolicy(scope, entry.options);
  return fits ? policy.adaptOverride(entry.options, file) : undefined;
}

/** Whether the file has blocked the key after a change was made. */
function losesToBlock(
  { file }: OverrideScope,
  change: Change | undefined,
  written: OverrideOptions | undefined,
): boolean {
  if (change === undefined || !written?.blocked) return false;
  const inFile = file?.overrides.get(canonicalKey(written.key));
  return inFile !== undefined && isBlockedSince(change, defineOverride(inFile));
}

/** Returns the override that a change sets, or undefined if it does not fit the policy. Records its problem, if any. */
function acceptChange(
  scope: OverrideScope,
  change: Change | undefined,
): OverrideOptions | undefined {
  if (change === undefined) return undefined;
  const { policy, rules, problems } = scope;
  const override = policy.adaptOverride(optionsOf(change), change);

  // A reload may remove the plan of 100,000 keys. An error for each would delay all changes for seconds.
  const { plans = {} } = policy.definition;
  if (problems.isFull && override.plan && !Object.hasOwn(plans, override.plan)) return undefined;

  try {
    policy.checkOverride(rules, override);
  } catch (error) {
    problems.reject(change, error);
    return undefined;
  }

  const warning = findOverrideWarning(change, override, scope);
  if (warning !== undefined) problems.warn(change, warning);
  return override;
}

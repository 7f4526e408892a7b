// Computes the overrides of one key. There are up to three sources: the override that is written in the file or the
// code, a change of the key's plan, and a change that makes an exception, such as a block or a higher limit. A change
// that does not fit the policy is left out, and recorded as a problem.
//
// For one moment in time, the steps are:
//   1. Find the written override.
//   2. Check each change alone against the policy. An exception also loses to a block that the file has added since.
//   3. Combine the three, by the rules of layers.ts.
//   4. If the new plan and the limits do not fit together, leave the plan out.

import type { OverrideOptions } from "tidegate";
import { canonicalKey } from "tidegate/internal/options";
import type { Change } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { ChangeProblems } from "../change-problems.ts";
import { defineOverride, untilOf } from "../definitions.ts";
import type { FilePolicy } from "../file-policies.ts";
import {
  combineOverrides,
  coverException,
  isBlockedInFileSince,
  overrideSetBy,
} from "../layers.ts";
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

/** A change that fits the policy, and its override. */
interface Layer {
  readonly change: Change;
  readonly override: OverrideOptions;
}

/** The layers of a key, each list from the one that applies. */
interface KeyChanges {
  readonly plans: readonly Change[];
  readonly exceptions: readonly Change[];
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
    plans: log.layersOf({ kind: "plan", policy: policy.name, key }, atMs),
    exceptions: log.layersOf({ kind: "override", policy: policy.name, key }, atMs),
  };
}

/** Whether an override from an application's code fits the policy. A change may have removed its plan. */
export function fitsPolicy(scope: OverrideScope, override: OverrideOptions): boolean {
  const { policy, file } = scope;
  return policy.change === undefined || fits(scope, policy.adaptOverride(override, file));
}

function fits({ policy, rules }: OverrideScope, override: OverrideOptions): boolean {
  try {
    policy.checkOverride(rules, override);
    return true;
  } catch {
    return false;
  }
}

function resolveAt(scope: OverrideScope, key: string, atMs: number): OverrideOptions | undefined {
  const written = findWritten(scope, key, atMs);
  const { plans, exceptions } = findKeyChanges(scope, key, atMs);
  const [plan] = acceptFitting(scope, plans);
  const notOverruled = exceptions.filter((change) => !losesToBlock(scope, change, written));
  const exception = stackExceptions(scope, acceptFitting(scope, notOverruled));

  const combined = combineOverrides(written, plan?.override, exception);
  if (plan === undefined || combined?.limits === undefined) return combined;
  return checkOrReport(scope, plan.change, combined)
    ? combined
    : combineOverrides(written, undefined, exception);
}

/** Merges the exceptions of a key into one. If their limits do not fit together, the upper one stands alone. */
function stackExceptions(
  scope: OverrideScope,
  [upper, ...others]: readonly Layer[],
): OverrideOptions | undefined {
  if (upper === undefined) return undefined;
  const lower = stackExceptions(scope, others);
  const merged = lower === undefined ? upper.override : coverException(upper.override, lower);
  return merged === upper.override || fits(scope, merged) ? merged : upper.override;
}

function acceptFitting(scope: OverrideScope, changes: readonly Change[]): Layer[] {
  return changes.flatMap((change) => {
    const override = acceptOrReport(scope, change);
    return override === undefined ? [] : { change, override };
  });
}

/** Returns the override that the file or the code has for a key, adapted to the current limits of the policy. */
function findWritten(scope: OverrideScope, key: string, atMs: number): OverrideOptions | undefined {
  const { policy, file } = scope;
  const override =
    file?.code === undefined ? findInFile(file, key, atMs) : findInCode(scope, key, atMs);
  return override === undefined ? undefined : policy.adaptOverride(override, file);
}

function findInFile(
  file: FilePolicy | undefined,
  key: string,
  atMs: number,
): OverrideOptions | undefined {
  const override = file?.overrides.get(canonicalKey(key));
  return override !== undefined && untilOf(override) > atMs ? override : undefined;
}

function findInCode(scope: OverrideScope, key: string, atMs: number): OverrideOptions | undefined {
  const atUs = 1_000 * atMs;
  const entry = scope.file?.code?.getAt(key, atUs);
  if (entry === undefined) return undefined;

  // The overrides in the policy's options were checked with it. But the code can call setOverride() at any time, even
  // while the policy is being built. Such an override is skipped if it does not fit, and another build follows.
  const wasChecked = entry.isOption;
  return wasChecked || fitsPolicy(scope, entry.options) ? entry.options : undefined;
}

/** Whether the file has blocked the key after a change was made. */
function losesToBlock(
  { file }: OverrideScope,
  change: Change,
  written: OverrideOptions | undefined,
): boolean {
  if (!written?.blocked) return false;
  const inFile = file?.overrides.get(canonicalKey(written.key));
  return inFile !== undefined && isBlockedInFileSince(change, defineOverride(inFile));
}

/** Returns the override that a change sets, or undefined if it does not fit the policy. Records its problem, if any. */
function acceptOrReport(scope: OverrideScope, change: Change): OverrideOptions | undefined {
  const { policy, problems } = scope;
  const override = policy.adaptOverride(overrideSetBy(change), change);

  // A reload may remove the plan of 100,000 keys, and an error for each would delay all changes for seconds. So once
  // the list of problems is full, such a change is rejected without an error.
  const { plans = {} } = policy.definition;
  if (problems.isFull && override.plan && !Object.hasOwn(plans, override.plan)) return undefined;
  if (!checkOrReport(scope, change, override)) return undefined;

  const warning = findOverrideWarning(change, override, scope);
  if (warning !== undefined) problems.warn(change, warning);
  return override;
}

/** Returns whether an override fits the policy. If not, records the change as rejected. */
function checkOrReport(
  { policy, rules, problems }: OverrideScope,
  change: Change,
  override: OverrideOptions,
): boolean {
  try {
    policy.checkOverride(rules, override);
    return true;
  } catch (error) {
    problems.reject(change, error);
    return false;
  }
}

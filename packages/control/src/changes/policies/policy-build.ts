// Builds one policy from its definition in the file and the run-time changes, without putting it in force. A change
// that does not fit is left out, and recorded as a problem. The functions are generators, so that a policy with very
// many overrides can be built in slices.

import type { Steps } from "../../base/slices.ts";
import { policyAfterChange } from "../apply-edits.ts";
import { type Change, endOf, isAboutOverride } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import { ChangeProblems } from "../change-problems.ts";
import { defineOverride, type PolicyDefinition, untilOf } from "../definitions.ts";
import type { FilePolicy } from "../file-policies.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { joinCells } from "../settings.ts";
import { ActivePolicy } from "./active-policy.ts";
import { findPolicyWarning } from "./change-warnings.ts";
import type { LivePolicy } from "./live-policy.ts";
import type { LivePolicyFactory } from "./policy-compiler.ts";

export interface BuildContext {
  readonly log: ChangeLog;
  readonly nowMs: () => number;
  readonly compile: LivePolicyFactory;
}

export interface BuildInput {
  readonly name: string;
  /** Undefined if the file has no policy of this name. */
  readonly file: FilePolicy | undefined;
  /** What the frontends, such as Envoy and forward auth, demand of a policy. */
  readonly rules: PolicyRules;
}

/** A name that neither the file nor a valid change defines. The log may still have changes for it. */
interface MissingPolicy {
  readonly name: string;
  readonly policy: undefined;
  readonly file: undefined;
  readonly problems: ChangeProblems;
  /** The time at which the first of those changes ends. */
  readonly nextEndMs: number;
}

export type PolicyBuild = ActivePolicy | MissingPolicy;

/** @throws TidegateError INVALID_OPTION if the file is new, and does not fit the running service. */
export function* buildPolicy(
  context: BuildContext,
  input: BuildInput,
  { isNewFile = false } = {},
): Steps<PolicyBuild> {
  const { name, file, rules } = input;
  const problems = new ChangeProblems();
  const policy = yield* choosePolicy(context, input, problems, { isNewFile });
  if (policy === undefined) return yield* buildMissing(context, name, problems);

  const scope = { policy, file, log: context.log, rules, problems };
  return yield* ActivePolicy.create(scope, context.nowMs);
}

/** Returns the policy that a valid change has set, or else that of the file, if there is one. */
function* choosePolicy(
  context: BuildContext,
  input: BuildInput,
  problems: ChangeProblems,
  { isNewFile }: { isNewFile: boolean },
): Steps<LivePolicy | undefined> {
  const { file } = input;
  // A new file must work alone, even if a change replaces its policy for now. So it is compiled first, and may throw.
  const fromNewFile =
    file !== undefined && isNewFile
      ? yield* compileAndCheck(context, input, file.definition)
      : undefined;

  const changed = yield* tryPolicyChange(context, input, problems);
  if (changed !== undefined) return changed;
  if (fromNewFile !== undefined) return fromNewFile;
  if (file === undefined) return undefined;

  // This file was checked when it was new.
  const written = context.compile(input, file.definition);
  yield* written.addOverridesOf(file);
  return written;
}

/**
 * Tries out a definition that an operator proposes, and changes nothing.
 * @param current the build in force, if there is one.
 * @throws TidegateError INVALID_OPTION if a new definition does not work with the frontends, or the overrides in force.
 */
export function* checkDefinition(
  context: BuildContext,
  input: BuildInput,
  definition: PolicyDefinition,
  current: PolicyBuild | undefined,
): Steps {
  const policy = yield* compileAndCheck(context, input, definition);
  if (current?.policy === undefined) return;

  const nowMs = context.nowMs();
  for (const key of context.log.keysIn(input.name)) {
    for (const { value, change } of joinCells(context.log.cellsOf(input.name, key, nowMs))) {
      if (current.problems.isRejected(change)) continue;
      policy.checkValue(
        input.rules,
        policy.adaptOverride({ key, ...defineOverride(value) }, change),
      );
    }
    yield;
  }
}

/** Returns a policy with the overrides of the file. Throws unless it fits the running service and its frontends. */
function* compileAndCheck(
  { compile }: BuildContext,
  input: BuildInput,
  definition: PolicyDefinition,
  change?: Change,
): Steps<LivePolicy> {
  const policy = compile(input, definition, change);
  yield* policy.addOverridesOf(input.file);
  yield* policy.checkFrontends(input.rules, input.file);
  return policy;
}

/** Returns the policy that a change has set; undefined if there is none, or if it does not fit. */
function* tryPolicyChange(
  context: BuildContext,
  input: BuildInput,
  problems: ChangeProblems,
): Steps<LivePolicy | undefined> {
  const { name, file } = input;
  const change = context.log.latest({ kind: "policy", policy: name });
  if (!change?.isSet) return undefined;

  try {
    const definition = policyAfterChange(change.after, file?.definition);
    if (definition === undefined) throw new Error(`policy ${name} no longer exists`);
    const policy = yield* compileAndCheck(context, input, definition, change);

    const warning = yield* findPolicyWarning(change, policy, file);
    if (warning !== undefined) problems.warn(change, warning);
    return policy;
  } catch (error) {
    problems.reject(change, error);
    return undefined;
  }
}

/** Returns the build for a policy that no longer exists. Its remaining overrides are recorded as a problem. */
function* buildMissing(
  context: BuildContext,
  name: string,
  problems: ChangeProblems,
): Steps<MissingPolicy> {
  const nowMs = context.nowMs();
  let orphans = 0;
  let nextEndMs = Number.POSITIVE_INFINITY;
  for (const change of context.log.latestIn(name)) {
    const { key } = change;
    const ends = isAboutOverride(change)
      ? context.log.cellsOf(name, key!, nowMs).map(({ value }) => untilOf(value))
      : [endOf(change)].filter((endMs) => key !== undefined && endMs > nowMs);
    if (ends.length > 0) orphans += 1;
    nextEndMs = Math.min(nextEndMs, ...ends);
    yield;
  }

  if (orphans > 0) {
    problems.warnOfOrphans(
      `policy ${name} no longer exists, so its blocks and overrides (${orphans}) have no effect; restore it, ` +
        "or find them with `tidegate changes`, add them to the new policy, and undo the old ones",
    );
  }
  return { name, policy: undefined, file: undefined, problems, nextEndMs };
}

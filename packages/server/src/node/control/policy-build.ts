// A policy with the changes that fit it, and the problems with the others.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { canonicalKey, messageOf } from "tidegate/validation";
import type { OverrideDefinition } from "../resources.ts";
import { type Change, type ChangeTarget, endOf } from "./change-log.ts";
import { isPlanOnly, untilOf } from "./definitions.ts";
import { definitionIn, digestOf, type FilePolicy } from "./file-policies.ts";
import type { LivePolicy } from "./live-policy.ts";
import { findMisfit, type PolicyRules } from "./policy-rules.ts";

/** A policy with all that it is built from. */
export interface Build {
  readonly name: string;
  readonly file: FilePolicy | undefined;
  readonly rules: PolicyRules;
  /** Undefined if neither the file nor a change defines the policy. */
  policy: LivePolicy | undefined;
  /** Some of the problems with its changes: by canonical key, and under "" for the policy itself. */
  readonly problems: Map<string, ChangeProblem>;
}

interface ChangeProblem {
  readonly text: string;
  /** Whether the change is not in force. */
  readonly isRefused: boolean;
}

/** For each policy. Further ones are found when it is built again. */
const MAX_NOTED = 1_000;

/** Sets or clears the problem of a key. */
export function note(
  { problems }: Build,
  key: string,
  text: string | undefined,
  isRefused = false,
): void {
  if (text === undefined) problems.delete(key);
  else if (problems.size < MAX_NOTED) problems.set(key, { text, isRefused });
}

/** Notes that a change is not in force. */
export function refuse(build: Build, { revision, key = "" }: Change, error: unknown): void {
  note(
    build,
    canonicalKey(key),
    `change #${revision} is not in force; undo it: ${messageOf(error)}`,
    true,
  );
}

/**
 * Returns the override in force for a key. Its plan and its other override each come from a change, or else from the
 * file. So a block or a higher limit for an hour takes no plan away, and a new plan lifts no block.
 */
export function layered(
  written: OverrideOptions | undefined,
  plan: OverrideOptions | undefined,
  other: OverrideOptions | undefined,
): OverrideOptions | undefined {
  const top = other ?? (written && !isPlanOnly(written) ? written : undefined);
  const below = plan ?? written;
  if (top === undefined || top === below) return below;
  if (
    top.limits === undefined ||
    top.only ||
    other?.plan !== undefined ||
    below?.plan === undefined
  )
    return top;
  const { until } = untilOf(below) < untilOf(top) ? below : top;
  return { ...top, plan: below.plan, ...(until !== undefined && { until }) };
}

/** Returns the overrides that a key has one after another, so that it is never without its plan in between. */
export function overridesFrom(
  ms: number,
  build: Build,
  written: OverrideOptions | undefined,
  changes: readonly (Change | undefined)[],
): OverrideOptions[] {
  const lasting = changes.map((change) => (change && endOf(change) > ms ? change : undefined));
  const first = overrideWith(
    build,
    written && untilOf(written) > ms ? written : undefined,
    lasting,
  );
  if (first?.until === undefined) return first ? [first] : [];
  return [first, ...overridesFrom(untilOf(first), build, written, lasting)];
}

/** Returns the override in force for a key, without the changes that do not fit. Reports those. */
function overrideWith(
  build: Build,
  written: OverrideOptions | undefined,
  changes: readonly (Change | undefined)[],
): OverrideOptions | undefined {
  const [plan, other] = changes.map((change) => change && overrideOf(build, change));
  const joined = layered(written, plan, other);
  try {
    // The file's limits were checked only with the file's plan.
    if (plan && written?.limits) build.policy!.check(joined!);
    return joined;
  } catch (error) {
    refuse(build, changes[0]!, error);
    return layered(written, undefined, other);
  }
}

/** Whether a change is about the override of a key: its plan, or the rest. */
export function isAboutOverride({ kind }: ChangeTarget): boolean {
  return kind === "override" || kind === "plan";
}

/** Returns the override that a change has set. */
export function optionsOf({ key, after }: Change): OverrideOptions {
  return { key: key!, ...(after as OverrideDefinition) };
}

/** Returns undefined if the change does not fit. Reports that, and keys that no gate or Envoy rule builds. */
function overrideOf(build: Build, change: Change): OverrideOptions | undefined {
  const key = change.key!;
  const override = optionsOf(change);
  // A reload may remove the plan of 100,000 keys. An error for each would hold up all changes for seconds.
  const { plans = {} } = build.policy!.definition;
  if (build.problems.size >= MAX_NOTED && override.plan && !Object.hasOwn(plans, override.plan))
    return undefined;
  try {
    build.policy!.check(override);
  } catch (error) {
    refuse(build, change, error);
    return undefined;
  }
  const misfit = findMisfit(build.rules.keyForms.get(build.name), key, true);
  const problem =
    findHidden(change, build.file) ??
    (misfit && `change #${change.revision} has no effect on ${misfit}`);
  if (problem !== undefined) note(build, canonicalKey(key), problem);
  return override;
}

export function* overriddenKeys(changes: Iterable<ChangeTarget>): Generator<string> {
  for (const one of changes) if (isAboutOverride(one)) yield one.key!;
}

/** Reports an edit of the file that has no effect, because an older change replaces it. */
export function findHidden(
  { kind, policy, key, after, fileDigest, author }: Change,
  file: FilePolicy | undefined,
): string | undefined {
  const written = definitionIn(file, key);
  if (digestOf(written) === fileDigest || isDeepStrictEqual(written, after)) return undefined;
  // A plan and another override replace only their own kind.
  if (
    key !== undefined &&
    written &&
    isPlanOnly(written as OverrideDefinition) !== (kind === "plan")
  )
    return undefined;
  const [subject, command] =
    kind === "policy"
      ? [`policy ${policy}`, "policy revert"]
      : [
          `the override for ${JSON.stringify(key)} in ${policy}`,
          `override remove${kind === "plan" ? " --plan" : ""}`,
        ];
  return `${subject} was edited in the file, but a change by ${author} replaces it; \`tidegate ${command}\` ends that`;
}

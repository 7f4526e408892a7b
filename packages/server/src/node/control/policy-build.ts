// A policy with the changes that fit it, and the problems with the others.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { canonicalKey, messageOf } from "tidegate/validation";
import type { OverrideDefinition } from "../resources.ts";
import type { Change } from "./change-log.ts";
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
  readonly problems: Map<string, string>;
}

/** For each policy. Further ones are found when it is built again. */
const MAX_NOTED = 1_000;

/** Sets or clears the problem of a key. */
export function note({ problems }: Build, key: string, problem: string | undefined): void {
  if (problem === undefined) problems.delete(key);
  else if (problems.size < MAX_NOTED) problems.set(key, problem);
}

/** Returns undefined if the change does not fit. Reports that, and keys that no gate or Envoy rule builds. */
export function overrideOf(build: Build, change: Change): OverrideOptions | undefined {
  const key = change.key!;
  const override = { key, ...(change.after as OverrideDefinition) };
  // A reload may remove the plan of 100,000 keys. An error for each would hold up all changes for seconds.
  const { plans = {} } = build.policy!.definition;
  if (build.problems.size >= MAX_NOTED && override.plan && !Object.hasOwn(plans, override.plan))
    return undefined;
  try {
    build.policy!.check(override);
  } catch (error) {
    note(build, canonicalKey(key), sayRefused(change, error));
    return undefined;
  }
  const misfit = findMisfit(build.rules.keyForms.get(build.name), key, true);
  const problem =
    findHidden(change, build.file) ?? (misfit && `change ${change.id} has no effect on ${misfit}`);
  if (problem !== undefined) note(build, canonicalKey(key), problem);
  return override;
}

export function* overriddenKeys(changes: Iterable<Change>): Generator<string> {
  for (const { kind, key } of changes) if (kind === "override") yield key!;
}

export function sayRefused({ id }: Change, error: unknown): string {
  return `change ${id} is not in force; undo it: ${messageOf(error)}`;
}

/** Reports an edit of the file that has no effect, because an older change replaces it. */
export function findHidden(
  { kind, policy, key, after, fileDigest, author }: Change,
  file: FilePolicy | undefined,
): string | undefined {
  const written = definitionIn(file, key);
  if (digestOf(written) === fileDigest || isDeepStrictEqual(written, after)) return undefined;
  const [subject, command] =
    kind === "policy"
      ? [`policy ${policy}`, "policy revert"]
      : [`the override for ${JSON.stringify(key)} in ${policy}`, "override remove"];
  return `${subject} was edited in the file, but a change by ${author} replaces it; \`tidegate ${command}\` ends that`;
}

// Finds the warning for a run-time change that is valid and in force, but may not do what its author meant. Each
// function returns undefined if all is well. "The file" is the configuration file, or the code of an application.

import type { OverrideOptions } from "tidegate";
import type { Steps } from "../../base/slices.ts";
import type { Change } from "../change.ts";
import { defineOverride, type OverrideDefinition } from "../definitions.ts";
import { definitionIn, type FilePolicy } from "../file-policies.ts";
import { findConflictWarning } from "../hidden-edits.ts";
import { removedIds } from "../policy-edits.ts";
import { findMisfit, type PolicyRules } from "../policy-rules.ts";
import type { LivePolicy } from "./live-policy.ts";

/** For a change of a whole policy, whose result is `changed`. */
export function* findPolicyWarning(
  change: Change,
  changed: LivePolicy,
  file: FilePolicy | undefined,
): Steps<string | undefined> {
  const conflict = findConflictWarning(change, file);
  if (conflict !== undefined || file === undefined) return conflict;

  const removed = removedIds(file.definition, changed.definition);
  if (removed.length === 0) return undefined;

  // An override of the file may refer to a limit that the change has removed.
  for (const written of writtenOverrides(file)) {
    const override = changed.adaptOverride(written, file);
    const unknownLimits = changed.findUnknown(override).filter(({ kind }) => kind === "limit");
    const id = removed.find((removedId) => unknownLimits.some(({ name }) => name === removedId));
    if (id !== undefined) {
      return (
        `change #${change.revision} removes the limit "${id}" of policy ${changed.name}, so the override ` +
        `for ${JSON.stringify(override.key)} replaces nothing; edit that override, or undo the change`
      );
    }
    yield;
  }
  return undefined;
}

/** For a change of one key, which sets `override`. */
export function findOverrideWarning(
  change: Change,
  override: OverrideOptions,
  { policy, file, rules }: { policy: LivePolicy; file: FilePolicy | undefined; rules: PolicyRules },
): string | undefined {
  const { revision, adds: addedOnPurpose } = change;
  const conflict = findConflictWarning(change, file, defineOverride(override));
  if (conflict !== undefined) return conflict;

  // A frontend, such as Envoy, builds only keys of certain forms.
  const isOverride = true;
  const misfit = findMisfit(rules.keyForms.get(policy.name), override.key, isOverride);
  if (misfit !== undefined) return `change #${revision} has no effect on ${misfit}`;

  // An override may name a limit or a unit that its policy lacks. The change lists those that were lacking from the
  // start, in the same words. Any other one has been removed since.
  const gone = policy.describeUnknown(override).find((name) => !addedOnPurpose?.includes(name));
  if (gone === undefined) return undefined;
  return `change #${revision} overrides the ${gone}, which policy ${policy.name} no longer has; edit or undo it`;
}

/** For an unblock. One of version 0.3 has no end, so it also lifts a block that the file gets months later. */
export function findLiftWarning(
  { revision, policy }: Change,
  { key, until }: Pick<OverrideOptions, "key" | "until">,
  file: FilePolicy | undefined,
): string | undefined {
  const written = definitionIn(file, key) as OverrideDefinition | null;
  if (until !== undefined || !written?.blocked) return undefined;
  return (
    `change #${revision} lifts the file's block of ${JSON.stringify(key)} in ${policy}, and never ends; ` +
    `\`tidegate override remove --change ${revision}\` restores the block`
  );
}

/** In an application, these include the overrides from setOverride(). */
function* writtenOverrides({ code, overrides }: FilePolicy): Generator<OverrideOptions> {
  if (code === undefined) {
    yield* overrides.values();
  } else {
    for (const [first] of code.overrides.written()) yield first!.options;
  }
}

// Finds the warning for a run-time change that is valid and in force, but may not do what its author meant. Each
// function returns undefined if all is well. "The file" is the configuration file, or the code of an application.

import type { OverrideOptions } from "tidegate";
import type { Steps } from "../../base/slices.ts";
import type { Change } from "../change.ts";
import type { FilePolicy } from "../file-policies.ts";
import { findHidden } from "../hidden-edits.ts";
import { removedIds } from "../policy-edits.ts";
import { findMisfit, type PolicyRules } from "../policy-rules.ts";
import type { LivePolicy } from "./live-policy.ts";

/** For a change of a whole policy, whose result is `changed`. */
export function* findPolicyWarning(
  change: Change,
  changed: LivePolicy,
  file: FilePolicy | undefined,
): Steps<string | undefined> {
  const hidden = findHidden(change, file);
  if (hidden !== undefined || file === undefined) return hidden;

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
  const hidden = findHidden(change, file);
  if (hidden !== undefined) return hidden;

  // A frontend, such as Envoy, builds only keys of certain forms.
  const misfit = findMisfit(rules.keyForms.get(policy.name), override.key, true);
  if (misfit !== undefined) return `change #${revision} has no effect on ${misfit}`;

  const gone = policy.describeUnknown(override).find((name) => !addedOnPurpose?.includes(name));
  if (gone === undefined) return undefined;
  return `change #${revision} overrides the ${gone}, which policy ${policy.name} no longer has; edit or undo it`;
}

/** In an application, these include the overrides from setOverride(). */
function* writtenOverrides({ code, overrides }: FilePolicy): Generator<OverrideOptions> {
  if (code === undefined) {
    yield* overrides.values();
  } else {
    for (const { options } of code.entries()) yield options;
  }
}

// Warns when the file and a run-time change get in each other's way: the file was edited later, but the change still
// replaces that part, or the change edits a limit that the file no longer has. "Written" means written in the file, or
// in the code of an application.

import { isDeepStrictEqual } from "node:util";
import { applyEdits } from "./apply-edits.ts";
import type { Change, ChangeValue } from "./change.ts";
import type { OverrideDefinition } from "./definitions.ts";
import { definitionIn, digestOf, type FilePolicy, isFromApplication } from "./file-policies.ts";
import { type PolicyEdits, summarizeEdits } from "./policy-edits.ts";
import { compete, splitOverride } from "./settings.ts";

/** How a warning calls the place where the policy is written. */
type Source = "code" | "file";

/**
 * Returns a warning if a change hides a later edit of the file, or edits a limit that is gone.
 * @param value for a key: the values of the change to examine.
 */
export function findConflictWarning(
  change: Change,
  file: FilePolicy | undefined,
  value: ChangeValue = change.after,
): string | undefined {
  const source = isFromApplication(file) ? "code" : "file";
  if (file !== undefined && isEdits(value)) {
    const { missing, hides } = applyEdits(file.definition, value);
    if (missing.length > 0) return describeMissing(change, { edits: missing }, source);
    return hides ? describeHidden(change, source) : undefined;
  }
  return hidesLaterEdit({ ...change, after: value }, definitionIn(file, change.key))
    ? describeHidden(change, source)
    : undefined;
}

function isEdits(value: ChangeValue): value is PolicyEdits {
  return value !== null && "edits" in value;
}

/** Whether the file was edited after a change, to another value than that of the change. */
function hidesLaterEdit({ key, after, fileDigest }: Change, written: ChangeValue): boolean {
  if (digestOf(written) === fileDigest || isDeepStrictEqual(written, after)) return false;
  if (key === undefined || written === null) return true;

  const changed = splitOverride(after as OverrideDefinition);
  return splitOverride(written as OverrideDefinition).some(
    (inFile) =>
      changed.some((value) => compete(value, inFile)) &&
      !changed.some((value) => isDeepStrictEqual(value, inFile)),
  );
}

function describeMissing(
  { revision, policy }: Change,
  missing: PolicyEdits,
  source: Source,
): string {
  return (
    `change #${revision} edits a limit or unit that policy ${policy} no longer has in the ${source}, so this ` +
    `has no effect: ${summarizeEdits(missing)}; edit the policy again, or revert it`
  );
}

function describeHidden({ kind, policy, key, author, revision }: Change, source: Source): string {
  const describe = (subject: string, command: string) =>
    `${subject} was edited in the ${source}, but a change by ${author} replaces it; ` +
    `\`tidegate ${command}\` removes that change`;

  if (kind === "policy") return describe(`policy ${policy}`, "policy revert");
  const command = `override remove --change ${revision}`;
  return describe(`the override for ${JSON.stringify(key)} in ${policy}`, command);
}

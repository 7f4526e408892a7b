// Warns when the file and a run-time change get in each other's way: the file was edited later, but the change still
// replaces that part, or the change edits a limit that the file no longer has. "Written" means written in the file, or
// in the code of an application.

import { isDeepStrictEqual } from "node:util";
import { applyEdits } from "./apply-edits.ts";
import type { Change, ChangeValue } from "./change.ts";
import { definitionIn, digestOf, type FilePolicy, isFromApplication } from "./file-policies.ts";
import { partLike } from "./layers.ts";
import { type PolicyEdits, summarizeEdits } from "./policy-edits.ts";

/** How a warning calls the place where the policy is written. */
type Source = "code" | "file";

/** Returns a warning if a change hides a later edit of the file, or edits a limit that is gone. */
export function findConflictWarning(
  change: Change,
  file: FilePolicy | undefined,
): string | undefined {
  const source = isFromApplication(file) ? "code" : "file";
  if (file !== undefined && isEdits(change.after)) {
    const { missing, hides } = applyEdits(file.definition, change.after);
    if (missing.length > 0) return describeMissing(change, { edits: missing }, source);
    return hides ? describeHidden(change, source) : undefined;
  }
  return hidesLaterEdit(change, definitionIn(file, change.key))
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

  // A key's block, limits, plan and billing day are independent, so a change hides only the part of its own sort.
  const part = partLike(written, after);
  return part !== null && !isDeepStrictEqual(part, after);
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

// Layers run-time changes over the file: computes a key's override, and finds file edits that a change hides.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import type { Change, ChangeTarget } from "./change-log.ts";
import {
  isPlanOnly,
  type OverrideDefinition,
  type PolicyDefinition,
  untilOf,
} from "./definitions.ts";
import { definitionIn, digestOf, type FilePolicy } from "./file-policies.ts";
import { applyEdits, summarizeEdits } from "./policy-edits.ts";

/**
 * Returns the override in force for a key. Its plan and its other override each come from a change, or else from the
 * file. So a temporary block or higher limit does not remove the plan, and a new plan does not lift a block.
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

/** Whether a change is about the override of a key: its plan, or the rest. */
export function isAboutOverride({ kind }: ChangeTarget): boolean {
  return kind === "override" || kind === "plan";
}

/** Returns the override that a change has set. */
export function optionsOf({ key, after }: Change): OverrideOptions {
  return { key: key!, ...(after as OverrideDefinition) };
}

export function* overriddenKeys(changes: Iterable<ChangeTarget>): Generator<string> {
  for (const change of changes) if (isAboutOverride(change)) yield change.key!;
}

/**
 * Whether a block of the key was added to the file after this change. That block wins, because the file is the only way
 * to block the key while Redis is down and changes cannot be removed.
 */
export function isBlockedSince({ fileDigest }: Change, written: Change["after"]): boolean {
  return written !== null && "blocked" in written && digestOf(written) !== fileDigest;
}

/** Returns the policy that results from the value of a change; undefined if it edits a policy that does not exist. */
export function policyUnder(
  value: Change["after"],
  written: PolicyDefinition | undefined,
): PolicyDefinition | undefined {
  if (value === null) return written;
  return "edits" in value
    ? written && applyEdits(written, value).definition
    : (value as PolicyDefinition);
}

/** Reports an edit of the file that has no effect, because an older change replaces it, or the other way round. */
export function findHidden(
  { kind, policy, key, after, fileDigest, author, revision }: Change,
  file: FilePolicy | undefined,
): string | undefined {
  const written = definitionIn(file, key);
  const source = file?.code || file?.published ? "code" : "file";
  if (after !== null && "edits" in after) {
    const { missing, hides } = applyEdits(file!.definition, after);
    if (missing.length > 0)
      return (
        `change #${revision} edits a limit or unit that policy ${policy} no longer has in the ${source}, so this ` +
        `has no effect: ${summarizeEdits({ edits: missing })}; edit the policy again, or revert it`
      );
    if (!hides) return undefined;
  } else if (digestOf(written) === fileDigest || isDeepStrictEqual(written, after))
    return undefined;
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
  const edited = `was edited in the ${source}`;
  return `${subject} ${edited}, but a change by ${author} replaces it; \`tidegate ${command}\` removes that change`;
}

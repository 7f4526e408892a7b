// Layers run-time changes over the file: computes a key's override, and finds file edits that a change hides.
// "Written" means written in the configuration file, or in the code of an application.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import type { Change, ChangeTarget } from "./change.ts";
import {
  isPlanOnly,
  type OverrideDefinition,
  type PolicyDefinition,
  untilOf,
} from "./definitions.ts";
import { definitionIn, digestOf, type FilePolicy } from "./file-policies.ts";
import { applyEdits, type PolicyEdits, summarizeEdits } from "./policy-edits.ts";

/**
 * Returns the override in force for a key. Its plan and its other override each come from a change, or else from the
 * file. So a temporary block or higher limit does not remove the plan, and a new plan does not lift a block.
 */
export function layered(
  written: OverrideOptions | undefined,
  plan: OverrideOptions | undefined,
  other: OverrideOptions | undefined,
): OverrideOptions | undefined {
  const base = plan ?? written;
  const writtenOther = written !== undefined && !isPlanOnly(written) ? written : undefined;
  const top = other ?? writtenOther;
  if (top === undefined || top === base) return base;

  // Only limits can be combined with a plan, and only if they neither stand alone nor name a plan themselves.
  const takesPlan = top.limits !== undefined && !top.only && other?.plan === undefined;
  if (!takesPlan || base?.plan === undefined) return top;

  // The combination ends with the earlier of the two.
  const combined = { ...top, plan: base.plan };
  const { until } = untilOf(base) < untilOf(top) ? base : top;
  return until === undefined ? combined : { ...combined, until };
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
  for (const change of changes) {
    if (isAboutOverride(change)) yield change.key!;
  }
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
  if (!("edits" in value)) return value as PolicyDefinition;
  return written === undefined ? undefined : applyEdits(written, value).definition;
}

/** Describes an edit of the file that has no effect, because an older change replaces it, or the other way round. */
export function findHidden(change: Change, file: FilePolicy | undefined): string | undefined {
  const source = file?.code || file?.published ? "code" : "file";
  if (file !== undefined && isEdits(change.after)) {
    const { missing, hides } = applyEdits(file.definition, change.after);
    if (missing.length > 0) return describeMissing(change, { edits: missing }, source);
    return hides ? describeHidden(change, source) : undefined;
  }
  return hidesLaterEdit(change, definitionIn(file, change.key))
    ? describeHidden(change, source)
    : undefined;
}

function isEdits(value: Change["after"]): value is PolicyEdits {
  return value !== null && "edits" in value;
}

/** Whether the file was edited after a change, to another value than that of the change. */
function hidesLaterEdit(
  { kind, key, after, fileDigest }: Change,
  written: Change["after"],
): boolean {
  if (digestOf(written) === fileDigest || isDeepStrictEqual(written, after)) return false;
  if (key === undefined || written === null) return true;
  // A plan replaces only a plan, and another override only another override.
  return isPlanOnly(written as OverrideDefinition) === (kind === "plan");
}

function describeMissing(
  { revision, policy }: Change,
  missing: PolicyEdits,
  source: string,
): string {
  return (
    `change #${revision} edits a limit or unit that policy ${policy} no longer has in the ${source}, so this ` +
    `has no effect: ${summarizeEdits(missing)}; edit the policy again, or revert it`
  );
}

function describeHidden({ kind, policy, key, author }: Change, source: string): string {
  const describe = (subject: string, command: string) =>
    `${subject} was edited in the ${source}, but a change by ${author} replaces it; ` +
    `\`tidegate ${command}\` removes that change`;

  if (kind === "policy") return describe(`policy ${policy}`, "policy revert");
  const command = kind === "plan" ? "override remove --plan" : "override remove";
  return describe(`the override for ${JSON.stringify(key)} in ${policy}`, command);
}

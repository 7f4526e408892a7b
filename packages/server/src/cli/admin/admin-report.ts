// Formats the policies, overrides and changes of a service for a terminal.

import { toLocal, toMs } from "tidegate-control/base";
import { formatNumber, listFirstNames, printable } from "../../base/words.ts";
import type {
  ChangeEntry,
  ChangeList,
  Origin,
  OverridePage,
  PolicyEntry,
  PolicyList,
} from "../../node/resources.ts";
import { type TableRow, writeTable } from "../table.ts";

const QUOTED_STRING = /"(?:[^"\\\n]|\\.)*"/;
const UTC_TIME = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/;
const STRING_OR_TIME = new RegExp(`${QUOTED_STRING.source}|${UTC_TIME.source}`, "g");

export function writePolicies({ revision, policies }: PolicyList): string {
  const rows = policies.map((policy): TableRow => [policy.name, describePolicy(policy)]);
  return `Policies at revision ${revision}:\n${writeTable(rows)}`;
}

function describePolicy(policy: PolicyEntry): string[] {
  const { name, summary, coordination, planSummaries, difference, origin, code } = policy;
  const lines = [`${summary} (${coordination})`];
  for (const [plan, limits] of Object.entries(planSummaries ?? {}))
    lines.push(`plan ${plan}: ${limits}`);
  if (origin || code) lines.push(describeOrigin(policy));
  if (difference) lines.push(`${difference}, until \`tidegate policy revert ${name}\``);
  if (code?.isRunning === false) lines.push("no process with this policy is connected");
  return lines;
}

interface OverridesByPolicy {
  readonly revision: number;
  readonly policies: readonly (OverridePage & { name: string })[];
}

export function writeOverrides({ revision, policies }: OverridesByPolicy): string {
  const rows: TableRow[] = [];
  for (const { name, overrides, total } of policies) {
    for (const { key, summary, origin, code } of overrides) {
      rows.push([name, [`${quote(key)}: ${summary}`, describeOrigin({ origin, code })]]);
    }
    if (total > overrides.length) rows.push([name, [describeOmitted(total - overrides.length)]]);
  }

  if (rows.length === 0) return "No overrides.\n";
  return `Overrides at revision ${revision}:\n${writeTable(rows)}`;
}

export function writeChangeLog({ changes, total }: ChangeList): string {
  if (changes.length === 0) return "No changes.\n";

  const rows = changes.map((change): TableRow => {
    const lines = [writeHeadline(change), describeAuthor(change)];
    if (change.conflict)
      lines.push("conflict: replaced by a change from the other side of a partition");
    return [`#${change.revision}`, lines];
  });
  if (total > changes.length) rows.push(["", [describeOmitted(total - changes.length)]]);
  return writeTable(rows);
}

function describeOmitted(rows: number): string {
  return `${formatNumber(rows)} more; pass --search or --first`;
}

/**
 * Confirms the change that a command has just made.
 * @param details further lines, each with its line break.
 */
export function writeSavedChange(change: ChangeEntry, details = ""): string {
  const undo = change.canUndo
    ? `To undo it: tidegate undo ${change.revision} --reason "..."\n`
    : "";
  return `Change #${change.revision}: ${writeHeadline(change)}\n${details}${undo}`;
}

function writeHeadline({ kind, policy, key, summary, undoesRevision }: ChangeEntry): string {
  const target = key === undefined ? policy : `of ${quote(key)} in ${policy}`;
  const undoes = undoesRevision === undefined ? "" : ` (undoes #${undoesRevision})`;
  return `${kind} ${target}: ${summary}${undoes}`;
}

/** Tells where a policy or an override comes from: a change at run time, an application, or the file. */
export function describeOrigin({ origin, code }: Pick<PolicyEntry, "origin" | "code">): string {
  if (origin !== undefined) return `change #${origin.revision}, ${describeAuthor(origin)}`;
  if (code) return `from the code of ${listFirstNames(code.applications)}`;
  return "from the configuration file";
}

function describeAuthor({ at, author, caller, reason }: Origin): string {
  return `by ${author}${author === caller ? "" : ` (as ${caller})`} at ${at}: ${reason}`;
}

/**
 * Converts all times to the time zone in which --from is read. It works on finished text, because the service's own
 * sentences contain times too. A key may look like a time, so quoted strings are skipped.
 */
export function withLocalTimes(text: string): string {
  return text.replace(STRING_OR_TIME, (found) => {
    const isTime = !found.startsWith('"') && !Number.isNaN(toMs(found));
    return isTime ? toLocal(found) : found;
  });
}

/** Keys come from strangers, so control characters must not reach the terminal. */
export function quote(key: string): string {
  return printable(JSON.stringify(key));
}

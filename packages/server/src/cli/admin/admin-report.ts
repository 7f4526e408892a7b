// Formats the responses of the admin API for a terminal.

import { isBlocked } from "tidegate/internal/options";
import { toLocal, toMs } from "tidegate-control/base";
import { formatDuration, formatNumber, listFirstNames, printable } from "../../base/words.ts";
import type {
  ChangeEntry,
  ChangeList,
  Denial,
  Explanation,
  Origin,
  OverridePage,
  PolicyEntry,
  PolicyList,
} from "../../node/resources.ts";
import { type TableRow, writeTable } from "../summary.ts";

/** A quoted string, or a time in UTC. Matching the strings keeps the times inside them from being matched. */
const STRING_OR_TIME = /"(?:[^"\\\n]|\\.)*"|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g;

export function writeExplanation(explanation: Explanation): string {
  const { policy, key, plan, override, denial, node, revision, fileHash } = explanation;
  const { gaps = [], grants = [], historyNote } = explanation;
  const hash = explanation.code ? "" : `, policy hash ${fileHash}`;

  const table = writeTable([
    ["Key", [`${quote(key)} in ${policy}`]],
    ["History", historyNote === undefined ? gaps : [...gaps, historyNote]],
    ["Plan", plan === undefined ? [] : [plan]],
    ["Limits", describeLimits(explanation)],
    [
      "Override",
      override ? [`${quote(override.key)}: ${override.summary}`, describeOrigin(override)] : [],
    ],
    ["Grants", grants.flatMap((origin) => [origin.summary, describeOrigin({ origin })])],
    ["Denial", denial ? describeDenial(denial) : []],
    ["Node", [`${node}, revision ${revision}${hash}`, explanation.freshness]],
  ]);
  return `${describeVerdict(explanation)}\n\n${table}`;
}

/**
 * Gives details for the policies in which a key is or was denied, or has an override, and only names the others.
 * @param explanations first those of longer keys that contain the requested key, then those of the key itself.
 */
export function writeExplanations(explanations: readonly Explanation[]): string {
  const last = explanations.at(-1);
  if (last !== undefined && explanations.length === 1) return writeExplanation(last);

  const notable = explanations.filter(isNotable);
  const others = explanations.filter((explanation) => !isNotable(explanation));
  const allowed = others.filter(({ isUnused }) => !isUnused);
  const unused = others.filter(({ isUnused }) => isUnused);

  const lines: string[] = [];
  if (last !== undefined) {
    lines.push(`The key ${quote(last.key)} in all policies:\n`);
    if (notable.length > 0)
      lines.push(writeTable(notable.map((row) => toExplanationRow(row, last.key))));
  }
  if (allowed.length > 0)
    lines.push(`Allowed, with no recorded denials: ${listPolicies(allowed)}.`);
  if (unused.length > 0) lines.push(`No counts for this exact key: ${listPolicies(unused)}.`);
  lines.push(...new Set(explanations.flatMap(({ gaps = [] }) => gaps)));
  lines.push("For the limits of one policy: tidegate explain POLICY KEY\n");
  return lines.join("\n");
}

function isNotable({ allowed, recent, override }: Explanation): boolean {
  return !allowed || Boolean(recent) || Boolean(override);
}

function listPolicies(explanations: readonly Explanation[]): string {
  return listFirstNames(explanations.map(({ policy }) => policy));
}

function toExplanationRow(explanation: Explanation, requestedKey: string): TableRow {
  const { policy, key, recent, summary } = explanation;
  const lines = recent ? describeVerdict(explanation).split(/\n+/) : [summary];
  return [policy, key === requestedKey ? lines : [`As a part of ${quote(key)}:`, ...lines]];
}

/** Describes the recent denials, if there are any, and the decision for the next request. */
function describeVerdict({ summary, recent }: Explanation): string {
  if (!recent) return summary;

  const past = `Since ${recent.since}, ${recent.summary.replace("At least", "at least")}`;
  const remedy = recent.remedy ? `\n${recent.remedy}` : "";
  const next = summary.replace(
    /^(Allowed|Denied)/,
    (verdict) => `The next request would be ${verdict.toLowerCase()}`,
  );
  return `${past}${remedy}\n\n${next}`;
}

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

export function writeChanges({ changes, total }: ChangeList): string {
  if (changes.length === 0) return "No changes.\n";

  const rows = changes.map((change): TableRow => {
    const lines = [describeChange(change), describeAuthor(change)];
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

/** @param details further lines, each with its line break. */
export function writeChange(change: ChangeEntry, details = ""): string {
  const undo = change.canUndo
    ? `To undo it: tidegate undo ${change.revision} --reason "..."\n`
    : "";
  return `Change #${change.revision}: ${describeChange(change)}\n${details}${undo}`;
}

function describeChange({ kind, policy, key, summary, undoesRevision }: ChangeEntry): string {
  const target = key === undefined ? policy : `of ${quote(key)} in ${policy}`;
  const undoes = undoesRevision === undefined ? "" : ` (undoes #${undoesRevision})`;
  return `${kind} ${target}: ${summary}${undoes}`;
}

function describeOrigin({ origin, code }: Pick<PolicyEntry, "origin" | "code">): string {
  if (origin !== undefined) return `change #${origin.revision}, ${describeAuthor(origin)}`;
  if (code) return `from the code of ${listFirstNames(code.applications)}`;
  return "from the configuration file";
}

function describeAuthor({ at, author, caller, reason }: Origin): string {
  return `by ${author}${author === caller ? "" : ` (as ${caller})`} at ${at}: ${reason}`;
}

function describeLimits({ limits }: Explanation): string[] {
  return limits.map(({ name, remaining, limit, resetAfterMs, summary }) => {
    const full = resetAfterMs === 0 ? "" : `, full again in ${formatDuration(resetAfterMs)}`;
    return `${name}: ${formatNumber(remaining)} of ${formatNumber(limit)} left${full} (${summary})`;
  });
}

function describeDenial(denial: Denial): string[] {
  const { at, node, revision } = denial;
  return [`at ${at}, by ${node} at revision ${revision}`, describeCause(denial)];
}

function describeCause({ source, limitName, remaining, limit }: Denial): string {
  if (source === "fail-closed") return "the store did not answer";
  if (source === "overload") return "the node was overloaded";
  if (isBlocked({ limit, limitName })) return "the key was blocked";
  return `${limitName} had ${formatNumber(remaining)} of ${formatNumber(limit)} left`;
}

/** Converts all times to the time zone in which --from is read. A quoted string, such as a key, stays as it is. */
export function withLocalTimes(text: string): string {
  return text.replace(STRING_OR_TIME, (found) =>
    Number.isNaN(toMs(found)) || found.startsWith('"') ? found : toLocal(found),
  );
}

/** Keys come from strangers, so control characters must not reach the terminal. */
export function quote(key: string): string {
  return printable(JSON.stringify(key));
}

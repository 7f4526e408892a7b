// Formats the output of `tidegate explain`: why a key is allowed or denied, in one policy or in all.

import { isBlocked, unmarkExact } from "tidegate/internal/options";
import { formatDuration, formatNumber, listFirstNames } from "../../base/words.ts";
import type {
  Denial,
  Explanation,
  Setting,
  SettingState,
} from "../../node/reports/explanation-resources.ts";
import { type TableRow, writeTable } from "../table.ts";
import { describeOrigin, quote } from "./admin-report.ts";

const POLICY_HINT = "For the limits of one policy: tidegate explain POLICY KEY\n";

export function writeExplanation(explanation: Explanation): string {
  const { policy, key, denial, node, revision, fileHash } = explanation;
  const { gaps = [], grants = [], historyNote } = explanation;
  const hash = explanation.code ? "" : `, policy hash ${fileHash}`;

  const table = writeTable([
    ["Key", [`${quote(key)} in ${policy}`]],
    ["History", historyNote === undefined ? gaps : [...gaps, historyNote]],
    ["Counts", describeLimits(explanation)],
    ...explanation.settings.map((row): TableRow => [row.label, describeSetting(row, explanation)]),
    ["Grants", grants.flatMap((origin) => [origin.summary, describeOrigin({ origin })])],
    ["Denial", denial ? describeDenial(denial) : []],
    ["Node", [`${node}, revision ${revision}${hash}`, explanation.freshness]],
  ]);
  return `${describeVerdict(explanation)}\n\n${table}`;
}

/**
 * Gives details for the policies in which a key is or was denied, or has an override, and only names the others.
 * @param spellings those of the requested key. `explanations` may also have longer keys that contain it.
 */
export function writeAllPolicies(
  explanations: readonly Explanation[],
  spellings: readonly string[],
): string {
  const [first] = explanations;
  if (first === undefined) return POLICY_HINT;
  if (explanations.length === 1) return writeExplanation(first);

  const notable = explanations.filter(isNotable);
  const others = explanations.filter((explanation) => !isNotable(explanation));
  const allowed = others.filter(({ isUnused }) => !isUnused);
  const unused = others.filter(({ isUnused }) => isUnused);

  const lines = [`The key ${quote(spellings[0]!)} in all policies:\n`];
  if (notable.length > 0) {
    lines.push(writeTable(notable.map((row) => toExplanationRow(row, spellings))));
  }
  if (allowed.length > 0) {
    lines.push(`Allowed, with no recorded denials: ${listPolicies(allowed)}.`);
  }
  if (unused.length > 0) lines.push(`No counts for this exact key: ${listPolicies(unused)}.`);
  lines.push(...new Set(explanations.flatMap(({ gaps = [] }) => gaps)));
  lines.push(POLICY_HINT);
  return lines.join("\n");
}

function isNotable({ allowed, recent, override }: Explanation): boolean {
  return !allowed || Boolean(recent) || Boolean(override);
}

function listPolicies(explanations: readonly Explanation[]): string {
  return listFirstNames(explanations.map(({ policy }) => policy));
}

function toExplanationRow(explanation: Explanation, spellings: readonly string[]): TableRow {
  const { policy, key, recent, summary } = explanation;
  // A table has no blank lines.
  const lines = recent ? describeVerdict(explanation).split(/\n+/) : [summary];
  return [policy, spellings.includes(key) ? lines : [`As a part of ${quote(key)}:`, ...lines]];
}

/** Describes the recent denials, if there are any, and the decision for the next request. */
function describeVerdict(explanation: Explanation): string {
  const { recent, lastDenial, mayHaveNewTerms, allowedAt, onlyHeld } = explanation;
  const hasUnstatedWait = mayHaveNewTerms && allowedAt && !onlyHeld;
  const wait = hasUnstatedWait ? ` Otherwise the wait ends at ${allowedAt}.` : "";
  const summary = explanation.summary + wait;
  if (!recent) return summary;

  const remedy = recent.remedy ? `\n${recent.remedy}` : "";
  const last = lastDenial
    ? `\nThe last denial was at about ${lastDenial.at}. ${lastDenial.summary}`
    : "";
  return `${summary}\n\n${describeRecent(recent)}${remedy}${last}`;
}

/** The service's summary continues a sentence here, so "At least 5 …" becomes "Since 12:00, at least 5 …". */
function describeRecent({ since, summary }: NonNullable<Explanation["recent"]>): string {
  return `Since ${since}, ${summary.replace("At least", "at least")}`;
}

/** Returns no line for a setting that the key does not use. */
function describeSetting(
  { now, until, afterwards, changes }: Setting,
  explanation: Explanation,
): string[] {
  if (now.source === "policy" && now.value === undefined && !afterwards && changes.length === 0)
    return [];

  const describe = (state: SettingState) =>
    `${state.summary}, ${describeSource(state, explanation)}`;
  const shownIds = [now.origin?.id, afterwards?.origin?.id];
  const covered = changes.filter(({ origin }) => !shownIds.includes(origin?.id));
  return [
    describe(now),
    ...(afterwards ? [`until ${until}, and then ${describe(afterwards)}`] : []),
    ...covered.map(
      (change) =>
        `covered: ${change.summary}, ${describeSource({ ...change, source: "change" }, explanation)}`,
    ),
  ];
}

function describeSource(
  { source, key, origin }: Pick<SettingState, "source" | "key" | "origin">,
  { code, key: ownKey }: Explanation,
): string {
  if (source === "request") return "from its last request";
  if (key === undefined) return `from the ${source}`;
  const pattern = unmarkExact(key) === ownKey ? "" : `for ${quote(key)}, `;
  return pattern + describeOrigin({ origin, code });
}

function describeLimits({ limits }: Explanation): string[] {
  return limits.map(({ name, used, remaining, limit, granted, resetAfterMs, summary }) => {
    const full = resetAfterMs === 0 ? "" : `, full again in ${formatDuration(resetAfterMs)}`;
    const [units, word] = used > limit ? [used, "used"] : [remaining, "left"];
    const extra = granted ? `, and ${formatNumber(granted)} granted` : "";
    return `${name}: ${formatNumber(units)} of ${formatNumber(limit)} ${word}${full} (${summary}${extra})`;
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

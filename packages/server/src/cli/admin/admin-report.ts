// Formats the answers of the admin API for a terminal.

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
  RecentDenials,
} from "../../node/resources.ts";
import { writeTable } from "../summary.ts";

export function writeExplanation(explanation: Explanation): string {
  const { summary, policy, key, plan, override, denial, node, revision, fileHash } = explanation;
  const file = explanation.code ? "" : `, policy hash ${fileHash}`;
  const table = writeTable([
    ["Key", [`${quote(key)} in ${policy}`]],
    ["History", [...(explanation.gaps ?? []), explanation.historyNote ?? []].flat()],
    ["Plan", plan === undefined ? [] : [plan]],
    ["Limits", describeLimits(explanation)],
    [
      "Override",
      override ? [`${quote(override.key)}: ${override.summary}`, describeOrigin(override)] : [],
    ],
    [
      "Grants",
      (explanation.grants ?? []).flatMap((origin) => [origin.summary, describeOrigin({ origin })]),
    ],
    ["Denial", denial ? describeDenial(denial) : []],
    ["Node", [`${node}, revision ${revision}${file}`, explanation.freshness]],
  ]);
  return `${explanation.recent ? describeRecent(explanation, explanation.recent) : summary}\n\n${table}`;
}

/** Lists the keys that are or were denied, or overridden, and names the other policies. The asked key is last. */
export function writeExplanations(all: readonly Explanation[]): string {
  if (all.length === 1) return writeExplanation(all[0]!);
  const usual = all.filter(({ allowed, recent, override }) => allowed && !recent && !override);
  const rows = all
    .filter((explanation) => !usual.includes(explanation))
    .map((explanation) => {
      const { policy, key, recent, summary } = explanation;
      const lines = recent ? describeRecent(explanation, recent).split(/\n+/) : [summary];
      return [
        policy,
        key === all.at(-1)!.key ? lines : [`As a part of ${quote(key)}:`, ...lines],
      ] as const;
    });
  const describeUsual = (title: string, isUnused?: true) => {
    const names = usual.filter((other) => other.isUnused === isUnused).map(({ policy }) => policy);
    return names.length > 0 ? [`${title}: ${listFirstNames(names)}.`] : [];
  };
  return [
    ...all.slice(-1).map(({ key }) => `The key ${quote(key)} in all policies:\n`),
    ...(rows.length > 0 ? [writeTable(rows)] : []),
    ...describeUsual("Allowed, with no recorded denials"),
    ...describeUsual("No counts for this exact key", true),
    ...new Set(all.flatMap(({ gaps = [] }) => gaps)),
    "For the limits of one policy: tidegate explain POLICY KEY\n",
  ].join("\n");
}

function describeRecent({ summary }: Explanation, recent: RecentDenials): string {
  return [
    `Since ${recent.since}, ${recent.summary.replace("At least", "at least")}`,
    ...(recent.remedy ? [recent.remedy] : []),
    "",
    summary.replace(
      /^(Allowed|Denied)/,
      (verdict) => `The next request would be ${verdict.toLowerCase()}`,
    ),
  ].join("\n");
}

export function writePolicies({ revision, policies }: PolicyList): string {
  const rows = policies.map(
    ({ name, summary, coordination, planSummaries, difference, origin, code }) => {
      const plans = Object.entries(planSummaries ?? {}).map(
        ([plan, limits]) => `plan ${plan}: ${limits}`,
      );
      return [
        name,
        [
          `${summary} (${coordination})`,
          ...plans,
          ...(origin || code ? [describeOrigin({ origin, code })] : []),
          ...(difference ? [`${difference}, until \`tidegate policy revert ${name}\``] : []),
          ...(code?.isRunning === false ? ["no process with this policy is connected"] : []),
        ],
      ] as const;
    },
  );
  return `Policies at revision ${revision}:\n${writeTable(rows)}`;
}

export function writeOverrides({
  revision,
  policies,
}: {
  readonly revision: number;
  readonly policies: readonly (OverridePage & { name: string })[];
}): string {
  const rows = policies
    .flatMap(({ name, overrides, total }) => [
      ...overrides.map(
        ({ key, summary, origin, code }) =>
          [name, [`${quote(key)}: ${summary}`, describeOrigin({ origin, code })]] as const,
      ),
      [name, describeRest(total - overrides.length)] as const,
    ])
    .filter(([, lines]) => lines.length > 0);
  return rows.length === 0
    ? "No overrides.\n"
    : `Overrides at revision ${revision}:\n${writeTable(rows)}`;
}

export function writeChanges({ changes, total }: ChangeList): string {
  const rows = changes.map((change) => {
    const conflict = change.conflict
      ? ["conflict: replaced by a change from the other side of a partition"]
      : [];
    return [
      `#${change.revision}`,
      [describeChange(change), describeAuthor(change), ...conflict],
    ] as const;
  });
  return rows.length === 0
    ? "No changes.\n"
    : writeTable([...rows, ["", describeRest(total - rows.length)]]);
}

function describeRest(count: number): string[] {
  return count > 0 ? [`${formatNumber(count)} more; pass --search or --first`] : [];
}

export function writeChange(change: ChangeEntry, details = ""): string {
  const undo = change.canUndo
    ? `To undo it: tidegate undo ${change.revision} --reason "..."\n`
    : "";
  return `Change #${change.revision}: ${describeChange(change)}\n${details}${undo}`;
}

function describeChange({ kind, policy, key, summary, undoesRevision }: ChangeEntry): string {
  const target = key === undefined ? policy : `of ${quote(key)} in ${policy}`;
  return `${kind} ${target}: ${summary}${undoesRevision === undefined ? "" : ` (undoes #${undoesRevision})`}`;
}

function describeOrigin({ origin, code }: Pick<PolicyEntry, "origin" | "code">): string {
  if (origin === undefined)
    return code
      ? `from the code of ${listFirstNames(code.applications)}`
      : "from the configuration file";
  return `change #${origin.revision}, ${describeAuthor(origin)}`;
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

function describeDenial({
  at,
  node,
  revision,
  limitName,
  remaining,
  limit,
  source,
}: Denial): string[] {
  const left = isBlocked({ limit, limitName })
    ? "the key was blocked"
    : `${limitName} had ${formatNumber(remaining)} of ${formatNumber(limit)} left`;
  const reason = source === "overload" ? "the node was overloaded" : left;
  return [
    `at ${at}, by ${node} at revision ${revision}`,
    source === "fail-closed" ? "the store did not answer" : reason,
  ];
}

/** Converts all times to the time zone in which --from is read. A quoted string, such as a key, stays as it is. */
export function withLocalTimes(text: string): string {
  return text.replace(/"(?:[^"\\\n]|\\.)*"|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g, (found) =>
    Number.isNaN(toMs(found)) || found.startsWith('"') ? found : toLocal(found),
  );
}

/** Keys come from strangers, so control characters must not reach the terminal. */
export function quote(key: string): string {
  return printable(JSON.stringify(key));
}

// Formats the traffic and the nodes of a service for a terminal.

import {
  DENIAL_WORDS,
  formatDuration,
  formatNumber,
  formatPercent,
  printable,
} from "../../base/words.ts";
import type { History, PolicyHistory, RankedKey } from "../../node/history-resources.ts";
import type { NodeStatus, ServiceStatus } from "../../node/resources.ts";
import { writeTable } from "../summary.ts";
import { quote } from "./admin-report.ts";

/** The parts of a history that `top` shows. */
export interface TopTraffic extends Pick<History, "events" | "gaps"> {
  readonly title: string;
  readonly policies: readonly Omit<PolicyHistory, "points" | "deniedWithoutKey">[];
}

/** Returns the last minute, for a service without history. */
export function lastMinute(
  { traffic, degraded }: ServiceStatus,
  policy: string | undefined,
): TopTraffic {
  const policies = traffic.filter(
    (policyTraffic) =>
      policyTraffic.policy === (policy ?? policyTraffic.policy) &&
      policyTraffic.allowed + policyTraffic.denied > 0,
  );
  return { title: "The last minute", policies, events: [], gaps: degraded };
}

/** @param first the number of keys in each list. */
export function writeTop({ title, policies, events, gaps }: TopTraffic, first: number): string {
  const sorted = policies.toSorted((a, b) => b.denied - a.denied || b.allowed - a.allowed);
  const lines = events.map(
    ({ at, until, text }) => [at, [printable(until ? `${text} (until ${until})` : text)]] as const,
  );
  return [
    [title, ...gaps, ...(policies.length === 0 ? ["No requests."] : []), ""].join("\n"),
    ...sorted.map((policyTraffic) => writePolicy(policyTraffic, first)),
    ...(lines.length === 0 ? [] : [`Events\n${writeTable(lines.slice(-2 * first))}`]),
  ].join("\n");
}

function writePolicy(traffic: TopTraffic["policies"][number], first: number): string {
  const { policy, allowed, denied, degraded, shadowDenied, deniedBy, distinctKeys } = traffic;
  const ranking = (
    keys: readonly RankedKey[],
    total = 0,
    say = (ranked: RankedKey) => quote(ranked.key),
  ) => {
    const rows = keys.slice(0, first).map((ranked) => [ranked.count, say(ranked)] as const);
    const rest = rows.reduce((left, [listed]) => left - listed, total);
    return align(
      rest > 0
        ? [...rows, [rest, "more from keys that are not listed or were not recorded"]]
        : rows,
    );
  };
  const figures = [
    `${formatNumber(allowed)} allowed`,
    `${formatNumber(denied)} denied (${formatPercent(denied / (allowed + denied || 1))})`,
    ...(shadowDenied > 0 ? [`${formatNumber(shadowDenied)} allowed only by shadow mode`] : []),
    ...(degraded > 0 ? [`${formatNumber(degraded)} answered without the store`] : []),
    distinctKeys === 1 ? "one key" : `about ${formatNumber(distinctKeys)} keys`,
  ];
  const limits = Object.entries(deniedBy).sort(([, a], [, b]) => b - a);
  // The only limit of a policy has the policy's name.
  if (limits.length === 1 && limits[0]![0] === policy) limits.pop();
  return `${policy}: ${figures.join(", ")}\n${writeTable([
    ["Denied by", align(limits.map(([name, count]) => [count, DENIAL_WORDS.get(name) ?? name]))],
    [
      "Most denied",
      ranking(traffic.mostDenied, denied, (ranked) => describeDenied(ranked, policy)),
    ],
    ["Shadow would deny", ranking(traffic.mostShadowDenied, shadowDenied)],
    ["Most units", ranking(traffic.mostUsed)],
  ])}`;
}

function describeDenied(
  { key, limitName = "", cost = 1, since }: RankedKey,
  policy: string,
): string {
  const costs = cost === 1 ? "" : `, at a cost of ${formatNumber(cost)}`;
  const start = since ? `, since ${since}` : "";
  const words = DENIAL_WORDS.get(limitName);
  const by = words ? ` (${words})` : limitName === policy ? "" : ` by ${limitName}`;
  return quote(key) + (limitName && by + costs + start);
}

function align(rows: readonly (readonly [count: number, text: string])[]): string[] {
  const width = Math.max(...rows.map(([count]) => formatNumber(count).length));
  return rows.map(([count, text]) => `${formatNumber(count).padStart(width)}  ${text}`);
}

export function writeNodes({
  deployment,
  nodes,
  degraded,
}: Omit<ServiceStatus, "traffic">): string {
  const warnings = degraded.map((line) => `${line}\n`).join("");
  const table = writeTable(nodes.map((node) => [node.name, describeNode(node)]));
  return `${warnings}${warnings && "\n"}${table}\nDeployment: ${deployment}\n`;
}

function describeNode(node: NodeStatus): string[] {
  const { version, startedAt, store, readiness, revision, fileHash, problems } = node;
  const { ready, draining, gossip } = readiness;
  const written = node.isDashboard ? "dashboard" : `policy hash ${fileHash}`;
  const state = draining ? "stopping" : ready ? "ready" : "not ready";
  return [
    `${state}, version ${version}, started at ${startedAt}, revision ${revision}, ${written}`,
    ...(node.application ? [`application ${node.application}`] : []),
    `store ${store}: ${readiness.store}`,
    ...(gossip
      ? [
          `gossip: ${gossip.reachable} of ${gossip.nodes} nodes, ${formatDuration(gossip.lagMs)} behind at most`,
        ]
      : []),
    ...problems.map((problem) => `problem: ${problem}`),
  ];
}

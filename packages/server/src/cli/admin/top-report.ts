// Formats the output of `tidegate top`: the totals of each policy, and rankings of its keys.

import { DENIAL_WORDS, formatNumber, formatPercent, printable } from "../../base/words.ts";
import type { History, PolicyHistory, RankedKey } from "../../node/history-resources.ts";
import type { ServiceStatus } from "../../node/reports/status-resources.ts";
import { type TableRow, writeTable } from "../table.ts";
import { quote } from "./admin-report.ts";

/** The fields of a history that `top` shows. */
export interface TopTraffic extends Pick<History, "events" | "gaps"> {
  readonly title: string;
  readonly policies: readonly PolicyTraffic[];
}

type PolicyTraffic = Omit<PolicyHistory, "points" | "deniedWithoutKey">;

/** A line of a ranking: a number, and the key or the limit that it belongs to. */
interface Tally {
  readonly count: number;
  readonly text: string;
}

/** Returns the last minute, for a service without history. */
export function lastMinute(
  { traffic, degraded }: ServiceStatus,
  policy: string | undefined,
): TopTraffic {
  const policies = traffic
    .filter((entry) => policy === undefined || entry.policy === policy)
    .filter(({ allowed, denied }) => allowed + denied > 0);
  return { title: "The last minute", policies, events: [], gaps: degraded };
}

/** Lists the policies, most denied first, and the latest events. Each ranking has up to `maxKeys` keys. */
export function writeTop({ title, policies, events, gaps }: TopTraffic, maxKeys: number): string {
  const heading = [title, ...gaps];
  if (policies.length === 0) heading.push("No requests.");
  const sections = [`${heading.join("\n")}\n`];

  const sorted = policies.toSorted((a, b) => b.denied - a.denied || b.allowed - a.allowed);
  for (const traffic of sorted) sections.push(writePolicy(traffic, maxKeys));

  const eventRows = events.slice(-2 * maxKeys).map(({ at, until, mayBeLonger, text }): TableRow => {
    const end = `until ${until}${mayBeLonger ? "; it may have been longer" : ""}`;
    return [at, [printable(until ? `${text} (${end})` : text)]];
  });
  if (eventRows.length > 0) sections.push(`Events\n${writeTable(eventRows)}`);
  return sections.join("\n");
}

function writePolicy(traffic: PolicyTraffic, maxKeys: number): string {
  const { policy, denied, shadowDenied } = traffic;
  const rank = (keys: readonly RankedKey[], describe: (key: RankedKey) => string) =>
    keys.slice(0, maxKeys).map((ranked) => ({ count: ranked.count, text: describe(ranked) }));

  const mostDenied = rank(traffic.mostDenied, (ranked) => describeDenied(ranked, policy));
  const mostShadowDenied = rank(traffic.mostShadowDenied, ({ key }) => quote(key));
  const mostUsed = rank(traffic.mostUsed, ({ key }) => quote(key));
  const table = writeTable([
    ["Denied by", align(rankLimits(traffic))],
    ["Most denied", align(withRemainder(mostDenied, denied))],
    ["Shadow would deny", align(withRemainder(mostShadowDenied, shadowDenied))],
    ["Most units", align(mostUsed)],
  ]);
  return `${policy}: ${describeTotals(traffic)}\n${table}`;
}

function describeTotals({
  allowed,
  denied,
  degraded,
  shadowDenied,
  distinctKeys,
}: PolicyTraffic): string {
  const deniedShare = denied === 0 ? 0 : denied / (allowed + denied);
  const figures = [
    `${formatNumber(allowed)} allowed`,
    `${formatNumber(denied)} denied (${formatPercent(deniedShare)})`,
  ];
  if (shadowDenied > 0) figures.push(`${formatNumber(shadowDenied)} allowed only by shadow mode`);
  if (degraded > 0) figures.push(`${formatNumber(degraded)} answered without the store`);
  figures.push(distinctKeys === 1 ? "one key" : `about ${formatNumber(distinctKeys)} keys`);
  return figures.join(", ");
}

function rankLimits({ policy, deniedBy }: PolicyTraffic): Tally[] {
  // The only limit of a policy has the policy's name, so listing it would add nothing.
  const names = Object.keys(deniedBy);
  if (names.length === 1 && names[0] === policy) return [];

  return Object.entries(deniedBy)
    .map(([name, count]) => ({ count, text: DENIAL_WORDS.get(name) ?? name }))
    .sort((a, b) => b.count - a.count);
}

/** Adds a line for the share of the total that the ranking does not show. */
function withRemainder(tallies: readonly Tally[], total: number): readonly Tally[] {
  const remainder = tallies.reduce((left, { count }) => left - count, total);
  if (remainder <= 0) return tallies;
  return [
    ...tallies,
    { count: remainder, text: "more from keys that are not listed or were not recorded" },
  ];
}

function describeDenied({ key, limitName, cost = 1, since }: RankedKey, policy: string): string {
  let text = quote(key);
  if (!limitName) return text;

  const cause = DENIAL_WORDS.get(limitName);
  if (cause) text += ` (${cause})`;
  else if (limitName !== policy) text += ` by ${limitName}`;
  if (cost !== 1) text += `, at a cost of ${formatNumber(cost)}`;
  if (since) text += `, since ${since}`;
  return text;
}

function align(tallies: readonly Tally[]): string[] {
  const width = Math.max(...tallies.map(({ count }) => formatNumber(count).length));
  return tallies.map(({ count, text }) => `${formatNumber(count).padStart(width)}  ${text}`);
}

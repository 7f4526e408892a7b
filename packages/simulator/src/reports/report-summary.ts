// Sums up a report in sentences, for the HTML page.

import { formatCount } from "./format-counts.ts";
import { formatLength } from "./log-times.ts";
import type { ConfigurationReport, Report } from "./report.ts";

/** Returns one sentence with the setup and the conclusion. A failed check is the conclusion, if there is one. */
export function summarize({ nodes, durationMs, faults, configurations }: Report): string {
  const requests = formatCountOrNo(configurations[0]!.requests, "request");
  const setup = `${requests} to ${formatCountOrNo(nodes, "node")} in ${formatLength(durationMs)}`;
  return `With ${setup} and ${formatCountOrNo(faults.length, "fault")}, ${conclude(configurations)}.`;
}

/** Returns a sentence about one configuration: its accuracy and its cost. */
export function summarizeConfiguration(configuration: ConfigurationReport): string {
  const { storeCalls, requests } = configuration;
  const per100 = Number(((100 * storeCalls) / Math.max(requests, 1)).toPrecision(2));
  const cost = `${formatCountOrNo(per100, "store call")}${per100 === 0 ? "" : " per 100 requests"}`;
  return `Compared with an ideal limiter, it allowed ${difference(configuration)}, with ${cost}.`;
}

function conclude(configurations: readonly ConfigurationReport[]): string {
  for (const { name, verdicts } of configurations) {
    const failed = verdicts.find(({ held }) => !held);
    if (failed !== undefined) return `“${name}” failed the check “${failed.check}”`;
  }

  const ranked = configurations.toSorted((a, b) => distance(a) - distance(b));
  const best = ranked[0]!;
  const worst = ranked.at(-1)!;
  if (best === worst) {
    return `“${best.name}” allowed ${difference(best)}, compared with an ideal limiter`;
  }
  if (distance(worst) > 0.01) {
    const closest = `“${best.name}” came closest to the total of an ideal limiter (${difference(best)})`;
    return `${closest}, and “${worst.name}” was furthest from it (${difference(worst)})`;
  }

  const alike = "all configurations were within 1 % of the total of an ideal limiter";
  const [cheapest, next] = configurations.toSorted((a, b) => a.storeCalls - b.storeCalls);
  if (cheapest!.storeCalls === next!.storeCalls) return alike;
  return `${alike}, and “${cheapest!.name}” needed the fewest store calls`;
}

/** Relative distance from the total of the ideal, in either direction. */
function distance({ allowedUnits, idealUnits }: ConfigurationReport): number {
  return Math.abs(allowedUnits - idealUnits) / Math.max(idealUnits, 1);
}

function difference(configuration: ConfigurationReport): string {
  const { allowedUnits, idealUnits } = configuration;
  if (allowedUnits === idealUnits) return "the same amount";
  const percent = (100 * distance(configuration)).toLocaleString("en-US", {
    maximumSignificantDigits: 2,
  });
  return `${percent} % ${allowedUnits > idealUnits ? "more" : "less"}`;
}

function formatCountOrNo(count: number, noun: string): string {
  return count === 0 ? `no ${noun}s` : formatCount(count, noun);
}

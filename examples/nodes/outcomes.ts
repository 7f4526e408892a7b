// Summarises the outcomes of the checks of an example, for its output.

import type { Commands, Outcome } from "./node.ts";

export function countAllowed(outcomes: readonly Pick<Outcome, "allowed">[]): number {
  return outcomes.filter(({ allowed }) => allowed).length;
}

export function describeAllowed(outcomes: readonly Pick<Outcome, "allowed">[]): string {
  return `${countAllowed(outcomes)} of ${outcomes.length} allowed`;
}

export function describeSources(outcomes: readonly Outcome[]): string {
  const groups = Map.groupBy(outcomes, ({ source }) => source);
  return Array.from(groups, ([source, group]) => ({ source, count: group.length }))
    .sort((a, b) => b.count - a.count)
    .map(({ source, count }) => `${source} ${count}`)
    .join(", ");
}

export function describeTimes(outcomes: readonly Pick<Outcome, "ms">[]): string {
  const times = Float64Array.from(outcomes, ({ ms }) => ms).sort();
  const formatQuantile = (quantile: number) => {
    const ms = times[Math.floor(quantile * times.length)]!;
    return `${Number(ms.toPrecision(2))} ms`;
  };
  return `median ${formatQuantile(0.5)}, p99 ${formatQuantile(0.99)}`;
}

/** Explains an unexpected result by the pauses and warnings of the nodes since the last call. */
export async function describeTrouble(
  nodes: readonly Commands[],
  outcomes: readonly Outcome[],
): Promise<string> {
  const troubles = await Promise.all(nodes.map((node) => node.takeTrouble()));
  const pauseMs = Math.max(...troubles.map(({ pauseMs }) => pauseMs));
  const warnings = new Map(troubles.flatMap(({ warnings }) => warnings));

  return [
    "\nThat is not the expected result. This machine is probably too busy, so the nodes got their counts late.",
    `Longest pause of a node: ${pauseMs} ms`,
    `Decided by: ${describeSources(outcomes)}`,
    ...Array.from(warnings, ([code, message]) => `${code}: ${message}`),
  ].join("\n  ");
}

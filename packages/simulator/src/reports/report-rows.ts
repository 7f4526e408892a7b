// The rows of a report's table, for the terminal and the HTML page.

import { sayNumber } from "tidegate/validation";
import type { CheckResult, ConfigurationReport, Report, StreamReport } from "./report.ts";

/** A row of the table, with one value for each configuration. */
export interface ReportRow {
  readonly label: string;
  readonly values: readonly string[];
  /** Explanation of the label; only the HTML page shows it. */
  readonly meaning: string;
}

type Figure = readonly [
  label: string,
  meaning: string,
  say: (configuration: ConfigurationReport) => string,
];

const FIGURES: readonly Figure[] = [
  ["Coordination", "how the nodes share the limits", ({ coordination }) => coordination],
  ["Requests", "requests to all nodes", ({ requests }) => sayNumber(requests)],
  [
    "Admitted ÷ ideal",
    "admitted units divided by the units that one limiter with every request would admit",
    ({ admittedOverIdeal }) => (admittedOverIdeal === null ? "–" : admittedOverIdeal.toFixed(3)),
  ],
  [
    "Worst second over ideal",
    "the second with the largest excess over the ideal",
    ({ worstSecond }) => `${sayChange(worstSecond.over)} at ${worstSecond.second} s`,
  ],
  [
    "Denied too early",
    "share of the units that were denied although the ideal had admitted them",
    ({ deniedEarlyUnits, units }) => sayShare(deniedEarlyUnits, units),
  ],
  [
    "Store calls per request",
    "script calls from the nodes to the store",
    ({ storeCalls, requests }) => sayRatio(storeCalls, requests),
  ],
  [
    "Key updates per request",
    "keys in those calls",
    ({ keyUpdates, requests }) => sayRatio(keyUpdates, requests),
  ],
];

const ENVOY_MESSAGES: Figure = [
  "Messages per Envoy per second",
  "reports to the quota service, and its assignments",
  ({ messagesPerEnvoySecond }) => messagesPerEnvoySecond?.toFixed(2) ?? "0",
];

const LATENCIES: readonly Figure[] = [
  [
    "Decision, p50",
    "half of the decisions were at least as fast",
    ({ latencyMs }) => sayMs(latencyMs.p50),
  ],
  [
    "Decision, p99",
    "99 of 100 decisions were at least as fast",
    ({ latencyMs }) => sayMs(latencyMs.p99),
  ],
  [
    "Decision, p99.9",
    "999 of 1,000 decisions were at least as fast",
    ({ latencyMs }) => sayMs(latencyMs.p999),
  ],
  ["Decision, longest", "time of the slowest decision", ({ latencyMs }) => sayMs(latencyMs.max)],
];

const BACKEND: readonly Figure[] = [
  [
    "Backend, goodput",
    "answers before their timeout, divided by the requests that the workers could have served",
    ({ backend }) => backend?.goodput?.toFixed(3) ?? "–",
  ],
  [
    "Backend, p50",
    "half of the answers were at least as fast",
    ({ backend }) => (backend ? sayMs(backend.latencyMs.p50) : "–"),
  ],
  [
    "Backend, p99",
    "99 of 100 answers were at least as fast",
    ({ backend }) => (backend ? sayMs(backend.latencyMs.p99) : "–"),
  ],
  [
    "Backend, timeouts",
    "admitted requests whose caller gave up",
    ({ backend }) => (backend ? sayNumber(backend.timeouts) : "–"),
  ],
];

/** Returns the figures of each stream of requests, by kind. */
function streamFigures({ traffic }: ConfigurationReport): Figure[] {
  const each = (label: string, meaning: string, say: (stream: StreamReport) => string) =>
    traffic.map(
      ({ name }, index): Figure => [
        `${label}, ${name}`,
        meaning,
        (one) => say(one.traffic[index]!),
      ],
    );
  return [
    ...each("Admitted", "share of the stream's units", (one) =>
      sayShare(one.admittedUnits, one.units),
    ),
    ...each("Admitted ÷ ideal", "the same ratio for one stream of requests", (one) =>
      sayRatio(one.admittedUnits, one.idealUnits),
    ),
    ...each(
      "Admitted ÷ fair share",
      "admitted units divided by the exact weighted max-min share",
      (one) => sayRatio(one.admittedUnits, one.fairUnits ?? 0),
    ),
  ];
}

/** Returns the rows of a report. Rows that do not apply to it are left out. */
export function createRows({ configurations, nodes, durationMs }: Report): ReportRow[] {
  const row = ([label, meaning, say]: Figure): ReportRow => {
    return { label, meaning, values: configurations.map(say) };
  };
  const gossip = configurations.some(({ messages }) => messages.sent > 0);
  const perNode = (count: number) => count / nodes / (durationMs / 1_000);
  const messages: readonly Figure[] = [
    [
      "Messages per node per second",
      "gossip messages during the traffic",
      (one) => sayRounded(perNode(one.messages.sent)),
    ],
    [
      "Bytes per node per second",
      "size of those messages",
      (one) => sayRounded(perNode(one.messages.sentBytes)),
    ],
  ];
  const shownMessages = gossip ? messages.map(row) : [];
  const sources = new Set(configurations.flatMap(({ sources: found }) => Object.keys(found)));
  const bySource = [...sources].sort().map((source): Figure => {
    return [
      `Decided by ${source}`,
      `decisions with source "${source}"`,
      ({ sources: found }) => {
        const all = Object.values(found).reduce((sum, count) => sum + count, 0);
        return sayShare(found[source as keyof typeof found] ?? 0, all);
      },
    ];
  });
  const rare: Figure[] = [
    ENVOY_MESSAGES,
    [
      "Lost in crashes",
      "requests to a node that crashed, or without a running node",
      (one) => sayNumber(one.lostRequests),
    ],
    [
      "Never answered",
      "requests without an answer five seconds after the end",
      (one) => sayNumber(one.unansweredRequests),
    ],
  ];
  const shownRare = rare.map(row).filter(({ values }) => values.some((value) => value !== "0"));
  const streams = configurations[0]!.traffic.length > 1 ? streamFigures(configurations[0]!) : [];
  const withValues = (figures: readonly Figure[]) =>
    figures.map(row).filter(({ values }) => values.some((value) => value !== "–"));
  return [
    ...FIGURES.map(row),
    ...withValues(BACKEND),
    ...shownMessages,
    ...LATENCIES.map(row),
    ...bySource.map(row),
    ...withValues(streams),
    ...shownRare,
    ...verdictFigures(configurations).map(row),
  ];
}

const CHECKS: readonly (readonly [CheckResult["check"], meaning: string])[] = [
  ["bound", "the admitted units stay within the bound of the coordination"],
  ["convergence", "soon after a partition, the nodes admit as much as the ideal"],
  ["fairness", "nodes with equal traffic admit equal shares"],
  ["memory", "unused keys are removed from memory"],
  ["answers", "every request has an answer"],
];

/** Returns a row for each check that ran for at least one configuration. */
function verdictFigures(configurations: readonly ConfigurationReport[]): Figure[] {
  return CHECKS.flatMap(([check, meaning]): Figure[] => {
    const find = ({ verdicts }: ConfigurationReport) => {
      return verdicts.find((verdict) => verdict.check === check);
    };
    if (configurations.every((one) => find(one) === undefined)) return [];
    return [[`Check: ${check}`, meaning, (one) => sayVerdict(find(one))]];
  });
}

function sayVerdict(verdict: CheckResult | undefined): string {
  if (verdict === undefined) return "–";
  if (verdict.held) return "held";
  return `FAILED${verdict.atMs === undefined ? "" : ` at ${verdict.atMs / 1_000} s`}`;
}

/** Describes each failed check, with the name of its configuration. */
export function sayFailures({ configurations }: Report): string[] {
  return configurations.flatMap(({ name, verdicts }) => {
    const failed = verdicts.filter(({ held }) => !held);
    return failed.map(({ check, detail }) => `${name}, ${check}: ${detail}`);
  });
}

function sayRounded(number: number): string {
  return Number(number.toPrecision(3)).toLocaleString("en-US");
}

function sayShare(part: number, whole: number): string {
  if (part === 0 || whole === 0) return "0 %";
  const percent = (100 * part) / whole;
  return percent < 0.01 ? "< 0.01 %" : `${Number(percent.toPrecision(3))} %`;
}

function sayRatio(part: number, whole: number): string {
  if (whole === 0) return "–";
  return part === 0 ? "0" : (part / whole).toFixed(3);
}

function sayChange(over: number): string {
  return `${over > 0 ? "+" : ""}${sayRounded(100 * over)} %`;
}

function sayMs(milliseconds: number): string {
  return `${Number(milliseconds.toPrecision(3))} ms`;
}

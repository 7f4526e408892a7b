// The rows of a report's table, for the terminal and the HTML page. docs/simulation.md explains each.

import type { Source } from "tidegate";
import { formatNumber } from "tidegate/internal/options";
import { sum } from "../world/sums.ts";
import { formatShare } from "./format-counts.ts";
import { formatTime } from "./log-times.ts";
import type {
  CheckResult,
  ConfigurationReport,
  Report,
  StreamReport,
  WorstSecond,
} from "./report.ts";

/** A row of the table, with one value for each configuration. */
export interface ReportRow {
  readonly label: string;
  readonly values: readonly string[];
}

const CHECKS = [
  "bound",
  "denials",
  "convergence",
  "counts",
  "fairness",
  "memory",
  "answers",
] as const;

interface RowDefinition {
  readonly label: string;
  /** Its label in the report on a log without a scenario. That report has only the rows with such a label. */
  readonly logLabel?: string;
  readonly format: (run: ConfigurationReport) => string;
  /** The row is left out if all configurations have this value. */
  readonly empty?: string;
}

/** Returns the rows of a report. Rows that do not apply to it are left out. */
export function createRows(report: Report): ReportRow[] {
  const definitions = [
    ...defineAccuracyRows(report),
    ...defineCostRows(report),
    ...defineSourceRows(report),
    ...defineStreamRows(report),
    ...defineClosingRows(),
  ];
  return definitions.flatMap((definition) => {
    const label = report.log ? definition.logLabel : definition.label;
    const values = report.configurations.map(definition.format);
    const isEmpty = values.every((value) => value === definition.empty);
    return label === undefined || isEmpty ? [] : { label, values };
  });
}

function defineAccuracyRows(report: Report): RowDefinition[] {
  return [
    { label: "Coordination", format: (run) => run.coordination },
    { label: "Requests", format: (run) => formatNumber(run.requests) },
    {
      label: "Denied requests",
      logLabel: "Denied requests",
      format: (run) => formatNumber(run.denied.requests),
    },
    {
      label: "Keys denied",
      logLabel: "Callers denied",
      format: (run) => formatOutOf(run.denied.keys, run.keys),
    },
    {
      label: "Allowed ÷ ideal",
      logLabel: "Allowed ÷ exact",
      format: (run) => run.allowedOverIdeal?.toFixed(3) ?? "–",
    },
    { label: "Worst second over ideal", format: (run) => describeWorst(run.worstSecond, report) },
    {
      label: "Worst key over ideal",
      logLabel: "Largest overshoot of a caller",
      format: (run) => (report.isReplay ? `${formatRounded(100 * run.worstKeyOver)} %` : "–"),
      empty: "–",
    },
    { label: "Denied too early", format: (run) => formatShare(run.deniedEarlyUnits, run.units) },
    {
      label: "False denials",
      logLabel: "False denials",
      format: (run) => formatNumber(run.falseDenials.requests),
    },
    {
      label: "Keys falsely denied",
      logLabel: "Callers falsely denied",
      format: ({ falseDenials }) => formatOutOf(falseDenials.keys, falseDenials.keysWithinLimit),
    },
  ];
}

function defineCostRows({ nodes, durationMs }: Report): RowDefinition[] {
  const perNodeSecond = (count: number) => formatRounded(count / nodes / (durationMs / 1_000));
  return [
    {
      label: "Store calls per request",
      logLabel: "Redis calls per request",
      format: (run) => formatRatio(run.storeCalls, run.requests),
    },
    {
      label: "Key updates per request",
      logLabel: "Key updates per request",
      format: (run) => formatRatio(run.keyUpdates, run.requests),
    },
    {
      label: "Messages per node per second",
      logLabel: "Messages per node per second",
      format: (run) => perNodeSecond(run.messages.sent),
      empty: "0",
    },
    {
      label: "Bytes per node per second",
      format: (run) => perNodeSecond(run.messages.sentBytes),
      empty: "0",
    },
    { label: "Decision, p50", format: (run) => formatMs(run.latencyMs.p50) },
    { label: "Decision, p99", format: (run) => formatMs(run.latencyMs.p99) },
    { label: "Decision, p99.9", format: (run) => formatMs(run.latencyMs.p999) },
    { label: "Decision, longest", format: (run) => formatMs(run.latencyMs.max) },
  ];
}

function defineSourceRows({ configurations }: Report): RowDefinition[] {
  const used = new Set(configurations.flatMap(({ sources }) => Object.keys(sources) as Source[]));
  return [...used].sort().map((source) => ({
    label: `Decided by ${source}`,
    format: ({ sources }) => formatShare(sources[source] ?? 0, sum(Object.values(sources))),
  }));
}

/** All configurations have the same streams. A single one would only repeat the totals. */
function defineStreamRows({ configurations }: Report): RowDefinition[] {
  const { traffic } = configurations[0]!;
  if (traffic.length < 2) return [];

  const forEachStream = (label: string, format: (stream: StreamReport) => string) =>
    traffic.map(
      ({ name }, index): RowDefinition => ({
        label: `${label}, ${name}`,
        format: (run) => format(run.traffic[index]!),
        empty: "–",
      }),
    );
  return [
    ...forEachStream("Allowed", (stream) => formatShare(stream.allowedUnits, stream.units)),
    ...forEachStream("Allowed ÷ ideal", (stream) =>
      formatRatio(stream.allowedUnits, stream.idealUnits),
    ),
  ];
}

function defineClosingRows(): RowDefinition[] {
  const checks = CHECKS.map(
    (check): RowDefinition => ({
      label: `Check: ${check}`,
      format: (run) => describeVerdict(run.verdicts.find((verdict) => verdict.check === check)),
      empty: "–",
    }),
  );
  return [
    {
      label: "Messages per Envoy per second",
      format: (run) => run.messagesPerEnvoySecond?.toFixed(2) ?? "0",
      empty: "0",
    },
    { label: "Lost in crashes", format: (run) => formatNumber(run.lostRequests), empty: "0" },
    { label: "Never answered", format: (run) => formatNumber(run.unansweredRequests), empty: "0" },
    ...checks,
  ];
}

function describeVerdict(verdict: CheckResult | undefined): string {
  if (verdict === undefined) return "–";
  if (verdict.held) return "held";
  return `FAILED${verdict.atMs === undefined ? "" : ` at ${verdict.atMs / 1_000} s`}`;
}

function formatOutOf(count: number, total: number): string {
  return `${formatNumber(count)} of ${formatNumber(total)}`;
}

function formatRounded(number: number): string {
  return Number(number.toPrecision(3)).toLocaleString("en-US");
}

function formatRatio(part: number, whole: number): string {
  if (whole === 0) return "–";
  return part === 0 ? "0" : (part / whole).toFixed(3);
}

function describeWorst({ over, second }: WorstSecond, report: Report): string {
  const time = report.isReplay ? formatTime(report, 1_000 * second) : `${second} s`;
  return `${over > 0 ? "+" : ""}${formatRounded(100 * over)} % at ${time}`;
}

function formatMs(milliseconds: number): string {
  return `${Number(milliseconds.toPrecision(3))} ms`;
}

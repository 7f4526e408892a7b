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

/** The rows for a log without a scenario, in the words of that command. */
const LOG_LABELS: Readonly<Record<string, string>> = {
  "Denied requests": "Denied requests",
  "Keys denied": "Callers denied",
  "Allowed ÷ ideal": "Allowed ÷ exact",
  "Worst key over ideal": "Largest overshoot of a caller",
  "False denials": "False denials",
  "Keys falsely denied": "Callers falsely denied",
  "Store calls per request": "Redis calls per request",
  "Key updates per request": "Key updates per request",
  "Messages per node per second": "Messages per node per second",
};

/** Returns the rows of a report. Rows that do not apply to it are left out. */
export function createRows(report: Report): ReportRow[] {
  const { configurations, nodes, durationMs } = report;
  const rows: ReportRow[] = [];
  /** Adds a row, unless all its values are `empty`. */
  const add = (label: string, say: (run: ConfigurationReport) => string, empty?: string) => {
    const values = configurations.map(say);
    if (values.some((value) => value !== empty)) rows.push({ label, values });
  };
  add("Coordination", (run) => run.coordination);
  add("Requests", (run) => formatNumber(run.requests));
  add("Denied requests", (run) => formatNumber(run.denied.requests));
  add("Keys denied", (run) => `${formatNumber(run.denied.keys)} of ${formatNumber(run.keys)}`);
  add("Allowed ÷ ideal", (run) => run.allowedOverIdeal?.toFixed(3) ?? "–");
  add("Worst second over ideal", (run) => describeWorst(run.worstSecond, report));
  if (report.isReplay)
    add("Worst key over ideal", (run) => `${formatRounded(100 * run.worstKeyOver)} %`);
  add("Denied too early", (run) => formatShare(run.deniedEarlyUnits, run.units));
  add("False denials", (run) => formatNumber(run.falseDenials.requests));
  add("Keys falsely denied", ({ falseDenials: { keys, keysWithinLimit } }) => {
    return `${formatNumber(keys)} of ${formatNumber(keysWithinLimit)}`;
  });
  add("Store calls per request", (run) => formatRatio(run.storeCalls, run.requests));
  add("Key updates per request", (run) => formatRatio(run.keyUpdates, run.requests));
  const perNode = (count: number) => formatRounded(count / nodes / (durationMs / 1_000));
  add("Messages per node per second", (run) => perNode(run.messages.sent), "0");
  add("Bytes per node per second", (run) => perNode(run.messages.sentBytes), "0");
  add("Decision, p50", (run) => formatMs(run.latencyMs.p50));
  add("Decision, p99", (run) => formatMs(run.latencyMs.p99));
  add("Decision, p99.9", (run) => formatMs(run.latencyMs.p999));
  add("Decision, longest", (run) => formatMs(run.latencyMs.max));
  const used = new Set(configurations.flatMap(({ sources }) => Object.keys(sources) as Source[]));
  for (const source of [...used].sort())
    add(`Decided by ${source}`, ({ sources }) =>
      formatShare(sources[source] ?? 0, sum(Object.values(sources))),
    );
  const { traffic } = configurations[0]!;
  const addEach = (label: string, say: (stream: StreamReport) => string) => {
    for (const [index, { name }] of traffic.length > 1 ? traffic.entries() : [])
      add(`${label}, ${name}`, (run) => say(run.traffic[index]!), "–");
  };
  addEach("Allowed", (traffic) => formatShare(traffic.allowedUnits, traffic.units));
  addEach("Allowed ÷ ideal", (traffic) => formatRatio(traffic.allowedUnits, traffic.idealUnits));
  add("Messages per Envoy per second", (run) => run.messagesPerEnvoySecond?.toFixed(2) ?? "0", "0");
  add("Lost in crashes", (run) => formatNumber(run.lostRequests), "0");
  add("Never answered", (run) => formatNumber(run.unansweredRequests), "0");
  for (const check of CHECKS)
    add(
      `Check: ${check}`,
      (run) => describeVerdict(run.verdicts.find((verdict) => verdict.check === check)),
      "–",
    );
  if (report.log === undefined) return rows;
  return rows
    .filter(({ label }) => label in LOG_LABELS)
    .map((row) => ({ ...row, label: LOG_LABELS[row.label]! }));
}

function describeVerdict(verdict: CheckResult | undefined): string {
  if (verdict === undefined) return "–";
  if (verdict.held) return "held";
  return `FAILED${verdict.atMs === undefined ? "" : ` at ${verdict.atMs / 1_000} s`}`;
}

/** Describes each failed check, with the name of its configuration. */
export function describeFailures({ configurations }: Report): string[] {
  return configurations.flatMap(({ name, verdicts }) => {
    const failed = verdicts.filter(({ held }) => !held);
    return failed.map(({ check, detail }) => `${name}, ${check}: ${detail}`);
  });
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

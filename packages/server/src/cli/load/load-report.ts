// The output of `tidegate load`: a line each second, and a summary for people and for programs.

import { sayDuration, sayNumber, sayPercent } from "../../base/words.ts";
import type { Paint } from "../paint.ts";
import { writeTable } from "../summary.ts";
import { type Goal, isMet } from "./goals.ts";
import type { LoadTest } from "./load.ts";
import type { LoadArguments } from "./load-options.ts";
import type { Latency, Tally } from "./tally.ts";
import type { TrafficPlan } from "./traffic.ts";

/** The result of a test, as --json prints it. */
export interface LoadReport {
  /** Answered requests, errors included. */
  readonly requests: number;
  readonly seconds: number;
  /** Requests sent per second. */
  readonly rate: number;
  readonly allowed: number;
  readonly denied: number;
  readonly errors: number;
  /** Why requests failed, with the number of times. */
  readonly reasons: Readonly<Record<string, number>>;
  readonly latencyMs: Latency;
  readonly goals: readonly { readonly goal: string; readonly met: boolean }[];
  /** Share of the time in which this client was busy, 0 to 1. */
  readonly clientBusy: number;
  readonly warnings: readonly string[];
}

/** The rate counts as missed if sending took longer than planned by this time and by this share. */
const LATE_MS = 100;
const LATE_SHARE = 0.01;
/** Above this share, waiting for the client itself is a good part of the latency. */
const TOO_BUSY = 0.8;

/** Sums up a test. */
export function reportOf(
  { total, traffic, reasons }: Pick<LoadTest, "total" | "traffic" | "reasons">,
  plan: TrafficPlan,
  goals: readonly Goal[],
  clientBusy: number,
): LoadReport {
  const { requests, allowed, denied, errors, latency } = total;
  const plannedMs = (traffic.sent * 1_000) / plan.rate;
  const tookMs = Math.max(traffic.sendingMs, plannedMs);
  const rate = (traffic.sent * 1_000) / tookMs;
  const isLate = tookMs - plannedMs > Math.max(LATE_MS, LATE_SHARE * tookMs);
  const figures = { ...latency, errors, denied };
  return {
    requests,
    seconds: tookMs / 1_000,
    rate,
    allowed,
    denied,
    errors,
    reasons: Object.fromEntries(reasons),
    latencyMs: latency,
    goals: goals.map((goal) => ({ goal: goal.text, met: isMet(goal, figures) })),
    clientBusy,
    warnings: warningsOf(plan, isLate ? rate : undefined, clientBusy),
  };
}

/** @param missed the rate that was reached, if it is not the planned one. */
function warningsOf(plan: TrafficPlan, missed: number | undefined, clientBusy: number): string[] {
  const rate =
    missed === undefined ? [] : [`The rate was ${sayRate(missed)}, not ${sayRate(plan.rate)}.`];
  if (clientBusy > TOO_BUSY) {
    const share = sayPercent(Math.round(100 * clientBusy) / 100);
    return [
      ...rate,
      `This client was busy for ${share} of the time, so part of the latency is its own.`,
      "Start several clients, each with a lower --rate.",
    ];
  }
  if (missed === undefined) return [];
  return [
    ...rate,
    `At times all ${sayNumber(plan.concurrency)} requests in flight were waiting for answers.`,
    "The service is too slow for this rate, or --concurrency is too low.",
  ];
}

/** Writes what is sent, and to which services. */
export function sayIntroduction(
  { policy, rate }: LoadArguments,
  urls: readonly URL[],
  paint: Paint,
): string {
  const title = paint("bold", `${sayNumber(rate)} requests per second`);
  const named = policy === "" ? "the default policy" : `policy ${policy}`;
  return `\n  ${title} of ${named} to ${urls.map(({ href }) => href).join(" and ")}\n\n`;
}

const COLUMNS = ["time", "req/s", "allowed", "denied", "errors", "p50 ms", "p95 ms", "p99 ms"];
const WIDTH = 9;

/** Writes the names of the columns of `saySecond`. */
export function sayHeader(paint: Paint): string {
  return `${paint("dim", COLUMNS.map((name) => name.padStart(WIDTH)).join(""))}\n`;
}

/** Writes the answers of a second, or of `seconds` if the client was held up. */
export function saySecond(atSecond: number, seconds: number, recent: Tally, paint: Paint): string {
  const { requests, allowed, denied, errors, latency } = recent;
  const cell = (text: string) => text.padStart(WIDTH);
  const count = (color: "green" | "yellow" | "red", number: number) => {
    const text = cell(sayNumber(number));
    return number === 0 ? text : paint(color, text);
  };
  return (
    cell(`${atSecond} s`) +
    cell(sayNumber(Math.round(requests / seconds))) +
    count("green", allowed) +
    count("yellow", denied) +
    count("red", errors) +
    `${[latency.p50, latency.p95, latency.p99].map((ms) => cell(sayMs(ms))).join("")}\n`
  );
}

/** Writes the summary. */
export function saySummary(report: LoadReport, paint: Paint): string {
  const { requests, seconds, rate, reasons, latencyMs, goals, warnings } = report;
  const latencies = Object.entries(latencyMs).map(([name, ms]) => `${name} ${sayMs(ms)} ms`);
  const share = (count: number) => {
    return `${sayNumber(count)}${count === 0 ? "" : ` (${sayPercent(count / requests)})`}`;
  };
  const failures = Object.entries(reasons).map(
    ([reason, times]) => `${sayNumber(times)} × ${reason}`,
  );
  const table = writeTable([
    ["Requests", [`${sayNumber(requests)} in ${sayDuration(seconds * 1_000)}, ${sayRate(rate)}`]],
    ["Allowed", [share(report.allowed)]],
    ["Denied", [share(report.denied)]],
    ["Errors", [share(report.errors), ...failures]],
    ["Latency", [latencies.join(", ")]],
    [
      "Goals",
      goals.map(
        ({ goal, met }) => `${goal} ${met ? paint("green", "met") : paint("red", "missed")}`,
      ),
    ],
  ]);
  const notes = warnings.map((warning) => `  ${paint("yellow", warning)}\n`);
  return `\n${table}${notes.length === 0 ? "" : "\n"}${notes.join("")}`;
}

function sayRate(perSecond: number): string {
  return `${sayNumber(Math.round(perSecond))}/s`;
}

/** Writes milliseconds in three digits. */
function sayMs(milliseconds: number): string {
  return Number.isNaN(milliseconds) ? "–" : String(Number(milliseconds.toPrecision(3)));
}

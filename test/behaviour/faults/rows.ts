// Turns a run of the fault suite into measurements: one row for each failure policy. Each row is printed as a line.

import type { OnStoreFailure } from "../../../packages/tidegate/src/policy/policy-options.ts";
import { monotonicMs } from "./orders.ts";
import type { Run } from "./run-fault.ts";
import {
  chargedOf,
  inTimeOf,
  probesOf,
  sumOfTallies,
  wrongAnswers,
  wrongNodes,
} from "./verdict.ts";

/** One fault under one coordination and one failure policy. */
export interface Row {
  readonly title: string;
  readonly coordination: string;
  readonly mode: OnStoreFailure;
  readonly asked: number;
  readonly longestMs: number;
  /** Longest delay of a node's event loop. */
  readonly stallMs: number;
  /** By how much 99.9 % of the decisions exceeded the timeout at most; 0 if they did not. */
  readonly beyondMs: number;
  /** Part of the decisions by source while the store was down. */
  readonly degraded: Readonly<Record<string, number>>;
  readonly wrong: readonly string[];
  /** Probes per node and second while the store was down. */
  readonly probesPerSecond: number;
  /** Time until the last node had a decision of the store for the last shared key. */
  readonly recoveredMs: number;
  /** Units charged in Redis although the failure policy had already decided. */
  readonly takenUnanswered: number;
}

/** Measures a run. Returns a row for each failure policy. */
export function rowsOf(run: Run): Row[] {
  const { fault, options, downAtMs, downMs, endedAtMs } = run;
  // Turns a count of all nodes over the whole outage into a rate per node and second.
  const toRate = 1_000 / downMs / run.reports.length;
  return options.modes.map((mode) => {
    const reports = run.reports.map(({ modes }) => modes[mode]!);
    const durations = sorted(reports.flatMap(({ durationsMs }) => durationsMs));
    const waits = sorted(reports.flatMap(({ waitsMs }) => waitsMs));
    const p999Ms = waits[Math.ceil(waits.length * 0.999) - 1] ?? 0;
    const recovered = reports.flatMap(({ recoveredAtMs }) => Object.values(recoveredAtMs));
    const probes = sumOf(
      run.reports.map((report) => probesOf(report, downAtMs, downAtMs + downMs)),
    );
    // Once the counters were lost, the charges cannot be compared with the answers.
    const lostCounters = (fault.losses ?? 0) > 0;

    return {
      title: fault.title,
      coordination: options.coordination,
      mode,
      asked: sumOf(reports.map(({ asked }) => asked)),
      longestMs: durations.at(-1) ?? 0,
      stallMs: Math.max(...run.reports.map(({ stallMs }) => stallMs)),
      beyondMs: Math.max(p999Ms - options.timeoutMs, 0),
      degraded: outageSharesOf(run, mode),
      wrong: [...wrongAnswers(run, mode), ...wrongNodes(run)],
      probesPerSecond: probes * toRate,
      recoveredMs: Math.max(...recovered.map((atMs) => atMs - endedAtMs), 0),
      takenUnanswered: lostCounters ? 0 : chargedOf(reports) - inTimeOf(reports),
    };
  });
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, value) => sum + value, 0);
}

function sorted(numbers: number[]): number[] {
  return numbers.sort((a, b) => a - b);
}

/** Returns each source's share of the decisions while the store was down. */
function outageSharesOf(run: Run, mode: OnStoreFailure): Record<string, number> {
  const tally = sumOfTallies(run.reports.map(({ modes }) => modes[mode]!));
  const shares: Record<string, number> = {};
  let all = 0;
  for (const [name, { allowed, denied }] of Object.entries(tally)) {
    const [phase, source] = name.split(" ") as [string, string];
    if (phase !== "down") continue;
    all += allowed + denied;
    shares[source] = (shares[source] ?? 0) + allowed + denied;
  }

  return Object.fromEntries(Object.entries(shares).map(([source, count]) => [source, count / all]));
}

function percent(share: number): string {
  return `${(100 * share).toFixed(share > 0 && share < 0.01 ? 1 : 0)} %`;
}

/** Summarizes a run in one line for the terminal. */
export function lineOf(row: Row, startedMs: number): string {
  const { title, coordination, mode, asked, wrong, longestMs, beyondMs, recoveredMs, degraded } =
    row;
  const shares = Object.entries(degraded).map(([source, share]) => `${source} ${percent(share)}`);
  const seconds = ((monotonicMs() - startedMs) / 1_000).toFixed(0);
  const measurements =
    `${asked} asked, longest ${longestMs.toFixed(1)} ms, ` +
    `p99.9 ${beyondMs.toFixed(1)} ms beyond the timeout, ${shares.join(", ")}`;
  const recovery =
    `back after ${recoveredMs.toFixed(0)} ms, ${row.takenUnanswered} taken late, ` +
    `${row.probesPerSecond.toFixed(1)} probes/s, event loop stalled for ${row.stallMs.toFixed(0)} ms`;
  const errors = wrong.map((error) => `\n    WRONG: ${error}`).join("");
  return `[${seconds} s] ${title}, ${coordination}, ${mode}: ${measurements}; ${recovery}${errors}`;
}

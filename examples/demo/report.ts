// The lines of the demo: one for each second, one for each phase, and a verdict on the time of the answers.

import type { CircuitState } from "tidegate";
import { formatDuration, formatNumber, paint } from "./terminal.ts";
import { type DemoTally, MODES, TIMEOUT_MS, TOLERANCE_MS } from "./traffic.ts";

/** The state of a Redis that works. */
export const UP = "up";

/** Room for two numbers and the longest source. */
const WIDTHS = { allow: 20, deny: 22, local: 19, share: 19 };
/** Columns of a line. */
export const LINE_WIDTH = 9 + 9 + 12 + MODES.reduce((sum, mode) => sum + WIDTHS[mode], 0) + 8 + 5;

/** A second, or the time between two faults. */
export interface Period {
  /** The state of Redis, in a word. */
  readonly redis: string;
  /** The state of the circuits. Empty for a time in which it changes. */
  readonly circuits: string;
  readonly seconds: number;
  readonly tally: DemoTally;
}

/** Returns the two lines above the columns. */
export function describeHeader(): string {
  const columns = MODES.map((mode) => " yes   no by".padEnd(WIDTHS[mode])).join("");
  const modes = MODES.map((mode) => mode.padEnd(WIDTHS[mode])).join("");
  const lines = [
    `${" ".repeat(30)}${modes} slowest`,
    `${" ".repeat(9)}${"Redis".padEnd(9)}${"circuits".padEnd(12)}${columns}  answer`,
  ];
  return lines.map((line) => paint("dim", line)).join("\n");
}

/** Returns one line: for each policy the answers per second, and the source of most of them. */
export function formatPeriod(label: string, period: Period): string {
  const { redis, circuits, seconds, tally } = period;
  const perSecond = (count: number) => String(Math.round(count / seconds)).padStart(4);
  const cells = MODES.map((mode) => {
    const { allowed, denied, sources } = tally.counts.get(mode)!;
    const [first, ...others] = [...sources].sort(([, one], [, other]) => other - one);
    const by = `${first?.[0] ?? ""}${others.length > 0 ? "+" : ""}`.padEnd(WIDTHS[mode] - 10);
    return `${paint("green", perSecond(allowed))} ${paint("red", perSecond(denied))} ${by}`;
  });
  const slowestMs = tally.slowest.tookMs;
  const slowest = slowestMs < 10 ? `${slowestMs.toFixed(1)} ms` : formatDuration(slowestMs);
  return [
    `${label.padStart(8)} `,
    paint(redis === UP ? "green" : "red", redis.padEnd(9)),
    paint(circuits === "closed" ? "green" : "yellow", circuits.padEnd(12)),
    ...cells,
    slowest.padStart(8),
    tally.missed > 0 ? paint("red", " LATE") : tally.stalled > 0 ? paint("yellow", " busy") : "",
  ].join("");
}

/** Returns the worst state, and the number of nodes that have left "closed" unless all have. */
export function describeCircuits(states: readonly CircuitState[]): string {
  const down = states.filter((state) => state !== "closed");
  if (down.length === 0) return "closed";
  const worst = down.includes("open") ? "open" : "half-open";
  return down.length === states.length ? worst : `${worst} ${down.length}/${states.length}`;
}

/** Compares the time of all answers with the timeout. It blames the machine only for the stalls that were measured. */
export function describeVerdict({ answers, slowest, stalled, missed, ownMs }: DemoTally): string {
  const timeout = `the timeout of ${TIMEOUT_MS} ms`;
  const lines = [
    `All ${formatNumber(answers)} checks got an answer. The slowest took ${formatDuration(slowest.tookMs)}.`,
  ];
  if (stalled + missed === 0) {
    lines.push(
      paint(
        "green",
        `Each stayed within ${timeout}, with ${TOLERANCE_MS} ms of tolerance for timers.`,
      ),
    );
  }
  if (stalled > 0) {
    const stall = formatDuration(slowest.stalledMs);
    lines.push(
      `${paint("yellow", "This machine is busy")}: it did not run this process for ${stall} of that time.`,
      `${formatNumber(stalled)} ("busy") came after ${timeout} only because of such stalls.`,
    );
  }
  if (missed > 0) {
    const own = `without stalls, up to ${formatDuration(ownMs)}`;
    lines.push(paint("red", `${formatNumber(missed)} ("LATE") exceeded ${timeout}: ${own}.`));
  }
  return lines.map((line) => `  ${line}`).join("\n");
}

// Formats the table of the demo, which has a row for each period, and the verdict on the duration of the checks.

import type { CircuitState } from "tidegate";
import { formatDuration, formatNumber, paint } from "./terminal.ts";
import { type DemoTally, MODES, type PolicyCounts, TIMEOUT_MS, TOLERANCE_MS } from "./traffic.ts";

/** The state of a Redis that works. */
export const UP = "up";

/** The widths of the columns. That of a policy has room for two rates and its longest source. */
const WIDTHS = {
  label: 9,
  redis: 9,
  circuits: 12,
  allow: 20,
  deny: 22,
  local: 19,
  share: 19,
  slowest: 8,
  mark: 5,
};
const RATE_WIDTH = 4;
export const LINE_WIDTH = Object.values(WIDTHS).reduce((sum, width) => sum + width);

/** A second, or the time between two faults. */
export interface Period {
  /** The state of Redis, in a word. */
  readonly redis: string;
  /** The state of the circuit breakers. Empty for a longer period, in which it changes. */
  readonly circuits: string;
  readonly seconds: number;
  readonly tally: DemoTally;
}

/** Returns the two lines above the columns. */
export function describeHeader(): string {
  const states =
    " ".repeat(WIDTHS.label) + "Redis".padEnd(WIDTHS.redis) + "circuits".padEnd(WIDTHS.circuits);
  const policies = MODES.map((mode) => mode.padEnd(WIDTHS[mode])).join("");
  const rates = MODES.map((mode) =>
    `${alignRate("yes")} ${alignRate("no")} by`.padEnd(WIDTHS[mode]),
  ).join("");

  const upper = " ".repeat(states.length) + policies + "slowest".padStart(WIDTHS.slowest);
  const lower = states + rates + "answer".padStart(WIDTHS.slowest);
  return `${paint("dim", upper)}\n${paint("dim", lower)}`;
}

const alignRate = (text: string) => text.padStart(RATE_WIDTH);

export function formatPeriod(label: string, { redis, circuits, seconds, tally }: Period): string {
  const slowestMs = tally.slowest.tookMs;
  const slowest = slowestMs < 10 ? `${slowestMs.toFixed(1)} ms` : formatDuration(slowestMs);

  return [
    `${label} `.padStart(WIDTHS.label),
    paint(redis === UP ? "green" : "red", redis.padEnd(WIDTHS.redis)),
    paint(circuits === "closed" ? "green" : "yellow", circuits.padEnd(WIDTHS.circuits)),
    ...MODES.map((mode) => formatPolicyCell(tally.byPolicy[mode], seconds, WIDTHS[mode])),
    slowest.padStart(WIDTHS.slowest),
    markLateness(tally),
  ].join("");
}

/** Returns the allowed and the denied checks per second, and the most frequent source, with "+" if there are more. */
function formatPolicyCell(
  { allowed, denied, bySource }: PolicyCounts,
  seconds: number,
  width: number,
): string {
  const formatRate = (count: number) => alignRate(String(Math.round(count / seconds)));
  const [mainSource = ""] = [...bySource].sort(([, a], [, b]) => b - a).map(([source]) => source);
  const sources = bySource.size > 1 ? `${mainSource}+` : mainSource;
  const sourceWidth = width - 2 * (RATE_WIDTH + 1);

  return `${paint("green", formatRate(allowed))} ${paint("red", formatRate(denied))} ${sources.padEnd(sourceWidth)}`;
}

function markLateness({ lateByStalls, lateWithoutStalls }: DemoTally): string {
  if (lateWithoutStalls > 0) return paint("red", " LATE");
  return lateByStalls > 0 ? paint("yellow", " busy") : "";
}

/** Returns the worst state. If only some circuits are not closed, it adds their share, as in "open 2/3". */
export function describeCircuits(states: readonly CircuitState[]): string {
  const tripped = states.filter((state) => state !== "closed");
  if (tripped.length === 0) return "closed";

  const worst = tripped.includes("open") ? "open" : "half-open";
  return tripped.length === states.length ? worst : `${worst} ${tripped.length}/${states.length}`;
}

/** Compares all checks with the timeout. A stall, in which the machine did not run this process, excuses a delay. */
export function describeVerdict(tally: DemoTally): string {
  const { checks, slowest, lateByStalls, lateWithoutStalls, slowestWithoutStallsMs } = tally;
  const timeout = `the timeout of ${TIMEOUT_MS} ms`;
  const lines = [
    `All ${formatNumber(checks)} checks got an answer. The slowest took ${formatDuration(slowest.tookMs)}.`,
  ];

  if (lateByStalls + lateWithoutStalls === 0) {
    lines.push(
      paint(
        "green",
        `Each stayed within ${timeout}, with ${TOLERANCE_MS} ms of tolerance for timers.`,
      ),
    );
  }

  if (lateByStalls > 0) {
    const stall = formatDuration(slowest.stalledMs);
    lines.push(
      `${paint("yellow", "This machine is busy")}: it did not run this process for ${stall} of that time.`,
      `${formatNumber(lateByStalls)} ("busy") came after ${timeout} only because of such stalls.`,
    );
  }

  if (lateWithoutStalls > 0) {
    const count = formatNumber(lateWithoutStalls);
    const worst = formatDuration(slowestWithoutStallsMs);
    lines.push(
      paint("red", `${count} ("LATE") exceeded ${timeout}: without stalls, up to ${worst}.`),
    );
  }

  return lines.map((line) => `  ${line}`).join("\n");
}

// Formats the table of the demo, which has a row for each period, and the verdict on the duration of the checks.
//
//                                 allow               deny                  …  slowest
//            Redis    circuits     yes   no by         yes   no by          …   answer
//        3 s up       closed        12   48 store       12   48 store       …   1.2 ms

import type { CircuitState } from "tidegate";
import { formatDuration, formatNumber, paint } from "./terminal.ts";
import { type DemoTally, MODES, type Mode, TIMEOUT_MS, TOLERANCE_MS } from "./traffic.ts";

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
/** The allowed and the denied rate, each with a space after it. */
const BOTH_RATES_WIDTH = 2 * (RATE_WIDTH + 1);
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
export function formatHeader(): string {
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

export function formatPeriod(label: string, period: Period): string {
  const { redis, circuits, tally } = period;
  const slowestMs = tally.slowest.tookMs;
  const slowest = slowestMs < 10 ? `${slowestMs.toFixed(1)} ms` : formatDuration(slowestMs);

  return [
    `${label} `.padStart(WIDTHS.label),
    paint(redis === UP ? "green" : "red", redis.padEnd(WIDTHS.redis)),
    paint(circuits === "closed" ? "green" : "yellow", circuits.padEnd(WIDTHS.circuits)),
    ...MODES.map((mode) => formatPolicyCell(mode, period)),
    slowest.padStart(WIDTHS.slowest),
    formatLateness(tally),
  ].join("");
}

/** Returns the allowed and the denied checks per second, and the most frequent source, with "+" if there are more. */
function formatPolicyCell(mode: Mode, { tally, seconds }: Period): string {
  const { allowed, denied, bySource } = tally.byPolicy[mode];
  const formatRate = (count: number) => alignRate(String(Math.round(count / seconds)));
  const [mainSource = ""] = [...bySource].sort(([, a], [, b]) => b - a).map(([source]) => source);
  const sources = bySource.size > 1 ? `${mainSource}+` : mainSource;
  const sourceWidth = WIDTHS[mode] - BOTH_RATES_WIDTH;

  return `${paint("green", formatRate(allowed))} ${paint("red", formatRate(denied))} ${sources.padEnd(sourceWidth)}`;
}

function formatLateness({ excusedLate, unexcusedLate }: DemoTally): string {
  if (unexcusedLate > 0) return paint("red", " LATE");
  return excusedLate > 0 ? paint("yellow", " busy") : "";
}

/** Returns the worst state. If only some circuits are not closed, it adds their share, as in "open 2/3". */
export function formatCircuits(states: readonly CircuitState[]): string {
  const tripped = states.filter((state) => state !== "closed");
  if (tripped.length === 0) return "closed";

  const worst = tripped.includes("open") ? "open" : "half-open";
  return tripped.length === states.length ? worst : `${worst} ${tripped.length}/${states.length}`;
}

/** Compares all checks with the timeout. A stall, in which the machine did not run this process, excuses a delay. */
export function formatVerdict(tally: DemoTally): string {
  const { checks, slowest, excusedLate, unexcusedLate, slowestWithoutStallsMs } = tally;
  const timeout = `the timeout of ${TIMEOUT_MS} ms`;
  const lines = [
    `All ${formatNumber(checks)} checks got an answer. The slowest took ${formatDuration(slowest.tookMs)}.`,
  ];

  if (excusedLate + unexcusedLate === 0) {
    lines.push(
      paint(
        "green",
        `Each stayed within ${timeout}, with ${TOLERANCE_MS} ms of tolerance for timers.`,
      ),
    );
  }

  if (excusedLate > 0) {
    const stall = formatDuration(slowest.stalledMs);
    lines.push(
      `${paint("yellow", "This machine is busy")}: it did not run this process for ${stall} of that time.`,
      `${formatNumber(excusedLate)} ("busy") came after ${timeout} only because of such stalls.`,
    );
  }

  if (unexcusedLate > 0) {
    const count = formatNumber(unexcusedLate);
    const worst = formatDuration(slowestWithoutStallsMs);
    lines.push(
      paint("red", `${count} ("LATE") exceeded ${timeout}: without stalls, up to ${worst}.`),
    );
  }

  return lines.map((line) => `  ${line}`).join("\n");
}

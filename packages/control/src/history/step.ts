// A step of the history: the traffic of all policies and the events in ten seconds, a minute, ten minutes or an
// hour. Steps can be added in any order. step-codec.ts has their stored form.

import { mapSteps, type Steps as Pausable } from "../base/slices.ts";
import { ROTATE_EVERY_MS } from "../traffic/distinct-keys.ts";
import { addTallies, groupsOf, type PolicyTally } from "../traffic/tally.ts";

export const MINUTE_MS = 60_000;
const DAY_MS = 1_440 * MINUTE_MS;

/** The steps of the dashboard's live charts. Each holds one rotation of the nodes' traffic. */
export const FINE_TIER = { stepMs: ROTATE_EVERY_MS, keepMs: 20 * MINUTE_MS } as const;

/** Each request is counted in one step of each length. */
export const TIERS = [
  FINE_TIER,
  { stepMs: MINUTE_MS, keepMs: 2 * DAY_MS },
  { stepMs: 10 * MINUTE_MS, keepMs: 7 * DAY_MS },
  { stepMs: 60 * MINUTE_MS, keepMs: 7 * DAY_MS },
] as const;

/** A step remembers so many of the processes that have written to it. */
const MAX_WRITERS = 256;

/** An outage, a data loss, a reload, or the lifetime of a node. It is recorded in each step that it overlaps. */
export interface Span {
  readonly kind: "outage" | "loss" | "reload" | "node";
  readonly node: string;
  readonly atMs: number;
  readonly reason?: string | undefined;
  /** It has lasted at least until then. */
  seenMs: number;
  isOver: boolean;
}

/** A process, and the last of its ten-second intervals that a step contains. */
type WriterMark = readonly [writer: string, sequence: number];

export interface Step {
  readonly tallies: readonly PolicyTally[];
  readonly spans: readonly Span[];
  /** With these, a writer that retries can tell that its data has arrived already. */
  readonly writers: readonly WriterMark[];
  /** How far it was trimmed to fit its maximum size, from 0 for not at all. Each level keeps less detail. */
  readonly level: number;
  /** Whether trimming has dropped policies or events. Processes that ran only within the step do not count. */
  readonly isCut: boolean;
  /** Whether a stored step was skipped because its format is newer. Such a step is neither read nor replaced. */
  readonly isNewer?: boolean | undefined;
}

export const EMPTY: Step = { tallies: [], spans: [], writers: [], level: 0, isCut: false };

/** Returns the start of the step that contains a time. */
export const startOf = (ms: number, stepMs: number) => ms - (ms % stepMs);

/** A name has the length and the start of a step in minutes, as in "10-30025620", or in seconds: "10s-1801537200". */
export function nameOf(stepMs: number, atMs: number): string {
  if (stepMs < MINUTE_MS) return `${stepMs / 1_000}s-${atMs / 1_000}`;
  return `${stepMs / MINUTE_MS}-${atMs / MINUTE_MS}`;
}

/** The inverse of nameOf(). */
function parseName(name: string): { stepMs: number; startMs: number } {
  const isInSeconds = name.includes("s-");
  const unitMs = isInSeconds ? 1_000 : MINUTE_MS;
  const [length = "", start = ""] = name.split("-");
  return {
    stepMs: Number.parseInt(length, 10) * unitMs,
    startMs: Number.parseInt(start, 10) * unitMs,
  };
}

/** Returns the time at which the step of a name expires. */
export function expiryOf(name: string, keepMs: number): number {
  const { stepMs, startMs } = parseName(name);
  const tier = TIERS.find((candidate) => candidate.stepMs === stepMs);
  return startMs + stepMs + Math.min(keepMs, tier?.keepMs ?? keepMs);
}

/** Keeps the latest state of each span. */
export function addSpans(spans: readonly Span[]): Span[] {
  const bySpan = groupsOf(spans, ({ kind, node, atMs }) => `${kind} ${node} ${atMs}`);
  return bySpan.map((states) => states.reduce((a, b) => (a.isOver || a.seenMs > b.seenMs ? a : b)));
}

/** Adds up steps, oldest first. It yields after each policy, so that the caller can pause. */
export function* addSteps(all: readonly Step[]): Pausable<Step> {
  const tallies = all.flatMap((step) => step.tallies);
  const byPolicy = groupsOf(tallies, (tally) => tally.policy);
  return {
    tallies: yield* mapSteps(byPolicy, addTallies),
    spans: addSpans(all.flatMap((step) => step.spans)),
    writers: [...new Map(all.flatMap((step) => step.writers))].slice(-MAX_WRITERS),
    level: Math.max(0, ...all.map((step) => step.level)),
    isCut: all.some((step) => step.isCut),
    isNewer: all.some((step) => step.isNewer) || undefined,
  };
}

/** Whether a step has an interval of a writer. */
export function contains({ writers }: Step, [writer, sequence]: WriterMark): boolean {
  return writers.some(([other, last]) => other === writer && last >= sequence);
}

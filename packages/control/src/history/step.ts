// A step of the history: the traffic of all policies and the events in ten seconds, a minute, ten minutes or an
// hour. It is stored as one compressed string of a bounded size.

import { hash } from "node:crypto";
import { promisify } from "node:util";
import { brotliCompress, brotliDecompress, constants } from "node:zlib";
import { inSlices, mapSteps, type Steps, systemTimers, type Timers } from "../base/timers.ts";
import { VERSION_LENGTH } from "../cluster/cluster.ts";
import { ROTATE_EVERY_MS } from "../traffic/distinct-keys.ts";
import {
  addTallies,
  groupsOf,
  MAX_KEYS,
  type PolicyTally,
  sumOf,
  TALLY_KEYS,
  trimKeys,
} from "../traffic/tally.ts";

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

/** Just under a size class of Redis's allocator, 20 KiB. */
export const MAX_STEP_BYTES = 20_000;
export const MAX_SPANS = 200;
/** Raise it if an earlier version would misread a step, or drop a field when it adds to one. */
const FORMAT = 1;
const MAX_WRITERS = 256;
const MAX_POLICIES = 1_000;
const MAX_JSON_BYTES = 2 ** 24;

/** A step that is too large goes to the next level. After the last one, each level halves its policies and events. */
const LEVELS = [
  TALLY_KEYS,
  ...[500, 350, 200, 100, 50].map((denied) => ({ ...TALLY_KEYS, denied })),
  { denied: 20, used: 5 },
  { denied: 10, used: 3 },
  { denied: 10, used: 1 },
  { denied: 5, used: 1 },
  { denied: 2, used: 1 },
  { denied: 1, used: 0 },
];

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

export interface Step {
  readonly tallies: readonly PolicyTally[];
  readonly spans: readonly Span[];
  /** The last part of each process that this step contains, so that a repeated write adds nothing. */
  readonly writers: readonly (readonly [writer: string, part: number])[];
  readonly level: number;
  /** Whether policies or events were dropped, other than the starts and stops of short jobs. */
  readonly isCut: boolean;
  /** Whether a stored step was skipped because its format is newer. Such a step is neither read nor replaced. */
  readonly isNewer?: boolean | undefined;
}

export const EMPTY: Step = { tallies: [], spans: [], writers: [], level: 0, isCut: false };

export const startOf = (ms: number, stepMs: number) => ms - (ms % stepMs);

/** A name has the length and the start of a step in minutes, as in "10-30025620", or in seconds: "10s-1801537200". */
export function nameOf(stepMs: number, atMs: number): string {
  if (stepMs < MINUTE_MS) return `${stepMs / 1_000}s-${atMs / 1_000}`;
  return `${stepMs / MINUTE_MS}-${atMs / MINUTE_MS}`;
}

/** Returns the time at which the step of a name expires. */
export function expiryOf(name: string, keepMs: number): number {
  const unitMs = name.includes("s-") ? 1_000 : MINUTE_MS;
  const [stepMs, atMs] = name.split("-").map((units) => Number.parseInt(units, 10) * unitMs);
  const tier = TIERS.find((candidate) => candidate.stepMs === stepMs);
  return atMs! + stepMs! + Math.min(keepMs, tier?.keepMs ?? keepMs);
}

/** Keeps the latest state of each span. */
export function addSpans(spans: readonly Span[]): Span[] {
  return groupsOf(spans, ({ kind, node, atMs }) => `${kind} ${node} ${atMs}`).map((same) =>
    same.reduce((a, b) => (a.isOver || a.seenMs > b.seenMs ? a : b)),
  );
}

export function* addSteps(all: readonly Step[]): Steps<Step> {
  const tallies = all.flatMap((step) => step.tallies);
  return {
    tallies: yield* mapSteps(
      groupsOf(tallies, (tally) => tally.policy),
      addTallies,
    ),
    spans: addSpans(all.flatMap((step) => step.spans)),
    writers: [...new Map(all.flatMap((step) => step.writers))].slice(-MAX_WRITERS),
    level: Math.max(0, ...all.map((step) => step.level)),
    isCut: all.some((step) => step.isCut),
    isNewer: all.some((step) => step.isNewer) || undefined,
  };
}

const isFault = ({ kind }: Span) => kind === "outage" || kind === "loss";

function* trim(step: Step, level: number, startMs: number): Steps<Step> {
  const halvings = Math.max(0, level + 1 - LEVELS.length);
  const busiest = step.tallies
    .toSorted((a, b) => b.denied - a.denied || b.allowed - a.allowed)
    .slice(0, MAX_POLICIES >> halvings);
  // Short jobs are dropped first, and leave no gap, because their requests stay counted. A process from an earlier step
  // must keep its stop, or it would seem to have crashed.
  const isShortJob = ({ kind, isOver, atMs }: Span) => kind === "node" && isOver && atMs >= startMs;
  const needed = step.spans.filter((span) => !isShortJob(span));
  const spans = needed
    .toSorted((a, b) => Number(isFault(b)) - Number(isFault(a)))
    .concat(step.spans.filter(isShortJob))
    .slice(0, MAX_SPANS >> halvings);
  const max = LEVELS[level - halvings]!;
  const tallies = yield* mapSteps(busiest, (tally) => trimKeys(tally, max));
  const isCut = tallies.length < step.tallies.length || spans.length < needed.length;
  return { ...step, tallies, spans, level, isCut: isCut || step.isCut };
}

/** The version is a hash of the content. It also serves as a checksum, because Brotli has none. */
const versionOf = (bytes: Buffer) => hash("sha256", bytes).slice(0, VERSION_LENGTH);

/**
 * Returns at most MAX_STEP_BYTES of ASCII that start with a version. Compresses on another thread.
 * @param startMs the start of the step. A part of a step needs none.
 */
export async function pack(step: Step, timers: Timers, startMs = Infinity): Promise<string> {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 5, [constants.BROTLI_PARAM_LGWIN]: 18 };
  for (let { level } = step; ; level += 1) {
    const trimmed = await inSlices(trim(step, level, startMs), timers);
    if (sumOf(trimmed.tallies, ({ keys }) => keys.length) > MAX_KEYS) continue;
    const json = JSON.stringify({ format: FORMAT, ...trimmed });
    const bytes = await promisify(brotliCompress)(json, { params });
    const text = versionOf(bytes) + bytes.toString("base64");
    if (text.length <= MAX_STEP_BYTES) return text;
  }
}

/** Whether a step has a part of a writer. */
export function contains({ writers }: Step, [writer, part]: Step["writers"][number]): boolean {
  return writers.some(([other, last]) => other === writer && last >= part);
}

/** Adds up the lines of a step: the first, and the parts that were appended after a conflict. */
export async function unpack(text: string | null): Promise<Step> {
  const steps: Step[] = [];
  for (const line of text?.split("\n") ?? []) {
    const step = await unpackLine(line);
    // A write that timed out may arrive after its retry.
    if (!step.writers.some((writer) => steps.some((other) => contains(other, writer))))
      steps.push(step);
  }
  return steps.length > 1 ? inSlices(addSteps(steps), systemTimers) : (steps[0] ?? EMPTY);
}

/** A damaged string counts as a step that has lost everything. */
async function unpackLine(text: string): Promise<Step> {
  try {
    const bytes = Buffer.from(text.slice(VERSION_LENGTH), "base64");
    if (!text.startsWith(versionOf(bytes))) return { ...EMPTY, isCut: true };
    const json = await promisify(brotliDecompress)(bytes, { maxOutputLength: MAX_JSON_BYTES });
    const { format = FORMAT, ...step } = JSON.parse(json.toString());
    return { ...EMPTY, ...(format > FORMAT ? { isNewer: true } : step) };
  } catch {
    return { ...EMPTY, isCut: true };
  }
}

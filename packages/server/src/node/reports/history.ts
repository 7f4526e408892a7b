// Builds the answer of GET /admin/v1/history: the traffic and the events of a range of time.
//
// The history is recorded in steps, each with the traffic of one interval. Steps come in several lengths, the tiers,
// and longer ones are kept for longer. A step also has spans: periods such as the lifetime of a node, or an outage.

import {
  addSpans,
  FINE_TIER,
  HISTORY_DEFAULTS,
  type Recorder,
  type Span,
  type Step,
  startOf,
  TIERS,
} from "tidegate-control";
import { inSlices, toIso, toMs } from "tidegate-control/base";
import { listFirstNames } from "../../base/words.ts";
import { changesIn, MAX_CHANGES } from "../history/change-events.ts";
import { findEvents, SILENT_MS } from "../history/events.ts";
import { findLost, findUnrecorded } from "../history/unrecorded.ts";
import type { History, HistoryEvent } from "../history-resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { readSteps, sumSteps } from "./read-steps.ts";
import { showSteps } from "./show-steps.ts";

const MAX_STEPS = 180;
/** A time before all spans. If they are complete only up to here, no node can be said to have gone silent. */
const NEVER_COMPLETE_MS = 0;

type Range = Pick<History, "from" | "to">;

export interface HistoryQuery {
  readonly fromMs: number;
  readonly toMs: number;
  /** With a key, `isShown` must be true for only one policy. */
  readonly key: string | undefined;
  readonly search?: string | undefined;
  /** Allows steps of ten seconds. They are six times the work to read, so only charts ask for them. */
  readonly isFine?: boolean;
  readonly isShown: (policy: string) => boolean;
}

export async function readHistory(node: ServiceNode, query: HistoryQuery): Promise<History> {
  const { timers, recorder } = node;
  const { keep: keepMs, keys } = { ...HISTORY_DEFAULTS, ...node.configuration.history };
  const nowMs = toMs(timers.timestamp());

  const { stepMs, firstMs, endMs, starts } = chooseSteps(query, nowMs, keepMs);
  const range = { from: toIso(firstMs), to: toIso(endMs) };
  const frame = {
    ...range,
    stepMs,
    keptFrom: toIso(nowMs - keepMs),
    keys,
    isOn: recorder !== undefined,
    now: toIso(nowMs),
    isUnfinished: endMs > nowMs,
  };
  if (recorder === undefined || starts.length === 0) {
    return { ...frame, policies: [], unrecorded: [], events: [], gaps: [] };
  }

  // An event just after the start of the range may be recorded in the step before it. We read that one for its spans.
  const startsWithEarlier = [firstMs - stepMs, ...starts];
  const stored = await readSteps(
    node,
    recorder,
    { stepMs, starts: startsWithEarlier },
    query.isShown,
  );
  const allSteps = stored.steps.map((step) => withoutWatcher(step, node));
  const spans = addSpans(allSteps.flatMap((step) => step.spans));
  const [_earlierStep, ...steps] = allSteps;

  const filter = { isShown: query.isShown, showsKeys: keys === "plain" };
  const changes = await inSlices(changesIn(node.control.changes.log, range, filter), timers);

  const period = { fromMs: firstMs, toMs: Math.min(endMs, nowMs) };
  // After a failure, each further read would wait for a timeout.
  const around =
    stored.gaps.length === 0 ? await readSpansAround(node, recorder, period, spans) : undefined;
  const allSpans = addSpans([...spans, ...(around?.spans ?? [])]);

  // A step that is cut may have lost spans. Then we cannot tell that a node went silent.
  const knownMs = allSteps.some((step) => step.isCut)
    ? NEVER_COMPLETE_MS
    : (around?.knownMs ?? period.toMs);
  const nodeEvents = findEvents(allSpans, { fromMs: firstMs, knownMs, nowMs });
  const events = sortedWithin(range, [...nodeEvents, ...changes]);
  const lost = findLost(allSpans, period, knownMs);
  const silent = [...new Set(lost.map((lostPeriod) => lostPeriod.node))];

  const hashKey = (policy: string, key: string) => node.control.policies.hashKey(policy, key);
  const traffic = await inSlices(
    showSteps(steps, starts.map(toIso), query, recorder, hashKey),
    timers,
  );
  const gaps = new Set([...stored.gaps, ...describeGaps(steps, changes, silent)]);
  return {
    ...frame,
    ...traffic,
    firstStartAt: findFirstStart(spans),
    unrecorded: findUnrecorded(steps, { firstMs, stepMs, nowMs }, lost),
    events,
    gaps: [...gaps],
  };
}

/**
 * Reads the spans on both sides of a period. A node that is missing in it may have last written before it, or before
 * the outage with which it begins. And only the minutes after it tell whether a node went silent, or was just idle.
 * Returns undefined if some spans may be missing.
 */
async function readSpansAround(
  node: ServiceNode,
  recorder: Recorder,
  period: Pick<HistoryQuery, "fromMs" | "toMs">,
  spansWithin: readonly Span[],
): Promise<{ spans: Span[]; knownMs: number } | undefined> {
  const { keep: keepMs } = { ...HISTORY_DEFAULTS, ...node.configuration.history };
  const nowMs = toMs(node.timers.timestamp());
  const outageStarts = spansWithin.filter(({ kind }) => kind === "outage").map(({ atMs }) => atMs);
  const knownMs = Math.min(period.toMs + SILENT_MS, nowMs);
  const sides = [
    { fromMs: Math.min(period.fromMs, ...outageStarts) - SILENT_MS, toMs: period.fromMs },
    { fromMs: period.toMs, toMs: knownMs },
  ];

  const spans: Span[] = [];
  for (const side of sides) {
    const { steps, gaps } = await sumSteps(
      node,
      recorder,
      chooseSteps(side, nowMs, keepMs),
      () => false,
    );
    if (gaps.length > 0 || steps.some(({ isCut, isNewer }) => isCut || isNewer)) return undefined;
    spans.push(...steps.flatMap((step) => withoutWatcher(step, node).spans));
  }
  return { spans, knownMs };
}

/** The range of a query, widened to whole steps. */
interface StepGrid {
  readonly stepMs: number;
  readonly firstMs: number;
  readonly endMs: number;
  /** The start of each step. Empty if nothing of the range is kept. */
  readonly starts: readonly number[];
}

/** Chooses the shortest steps that are still kept, and not too many. */
export function chooseSteps(
  query: Pick<HistoryQuery, "fromMs" | "toMs" | "isFine">,
  nowMs: number,
  keepMs: number,
): StepGrid {
  const fromMs = Math.max(query.fromMs, nowMs - keepMs);
  // The end is exclusive, so it takes one more millisecond to include the present.
  const untilMs = Math.min(query.toMs, nowMs + 1);
  const lastIncludedMs = untilMs - 1;
  const durationMs = lastIncludedMs - fromMs;

  // The longest steps cover all that can be kept, so there is always a tier.
  const tiers = TIERS.filter((tier) => query.isFine || tier !== FINE_TIER);
  const { stepMs } = tiers.find(
    (tier) => fromMs >= nowMs - tier.keepMs && durationMs <= MAX_STEPS * tier.stepMs,
  )!;

  const firstMs = startOf(fromMs, stepMs);
  const length = fromMs < untilMs ? Math.ceil((untilMs - firstMs) / stepMs) : 0;
  const starts = Array.from({ length }, (_, index) => firstMs + index * stepMs);
  return { stepMs, firstMs, endMs: firstMs + length * stepMs, starts };
}

/** A dashboard checks no requests, so its own start is no event of the traffic. */
function withoutWatcher(step: Step, { name, onlyWatches }: ServiceNode): Step {
  const isOwnLifetime = (span: Span) => span.kind === "node" && span.node === name;
  return onlyWatches ? { ...step, spans: step.spans.filter((span) => !isOwnLifetime(span)) } : step;
}

function findFirstStart(spans: readonly Span[]): string | undefined {
  const starts = spans.filter(({ kind }) => kind === "node").map(({ atMs }) => toIso(atMs));
  return starts.sort()[0];
}

function sortedWithin(range: Range, events: readonly HistoryEvent[]): HistoryEvent[] {
  return events.filter((event) => overlaps(event, range)).sort((a, b) => toMs(a.at) - toMs(b.at));
}

function overlaps({ at, until, kind }: HistoryEvent, { from, to }: Range): boolean {
  const end = kind === "outage" ? (until ?? to) : at;
  return at < to && end >= from;
}

function describeGaps(
  steps: readonly Step[],
  changes: readonly HistoryEvent[],
  silentNodes: readonly string[],
): string[] {
  const gaps: string[] = [];
  if (steps.some((step) => step.isCut)) {
    gaps.push(
      "Parts of the history were too large or damaged, so some policies or events are missing.",
    );
  }
  if (steps.some((step) => step.isNewer)) {
    gaps.push(
      "Parts of the history are skipped, because a newer version of Tidegate wrote them; upgrade this node.",
    );
  }
  if (changes.length === MAX_CHANGES) {
    gaps.push(`Only the last ${MAX_CHANGES} changes are shown.`);
  }
  if (silentNodes.length > 0) {
    const names = listFirstNames(silentNodes);
    gaps.push(`Requests may be missing: ${names} crashed, or could not write the history.`);
  }
  return gaps;
}

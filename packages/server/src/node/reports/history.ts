// Answers a question about the past, from the steps of this node, of Redis and of the peers.

import {
  addKeys,
  addSpans,
  addSteps,
  addTallies,
  emptyTally,
  FINE_TIER,
  HISTORY_DEFAULTS,
  type KeyTally,
  type PolicyTally,
  type Recorder,
  type Span,
  type Step,
  startOf,
  sumOf,
  TIERS,
  totalsOf,
  unpack,
} from "tidegate-control";
import { inSlices, mapSteps, type Steps, toIso, toMs } from "tidegate-control/base";
import { listFirstNames } from "../../base/words.ts";
import { changesIn, findEvents, MAX_CHANGES } from "../history/events.ts";
import type { History, PolicyHistory } from "../history-resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { showKey, showTraffic } from "./show-traffic.ts";

const MAX_STEPS = 180;
const MAX_MATCHES = 20;
/** Steps in one call to Redis or to a peer. */
const PAGE_STEPS = 24;

export interface HistoryQuestion {
  readonly fromMs: number;
  readonly toMs: number;
  /** With a key, `isShown` is true for one policy. */
  readonly key: string | undefined;
  readonly search?: string | undefined;
  /** Allows steps of ten seconds. They are six times the work to read, so only charts ask for them. */
  readonly isFine?: boolean;
  readonly isShown: (policy: string) => boolean;
}

export async function readHistory(node: ServiceNode, asked: HistoryQuestion): Promise<History> {
  const { timers, recorder } = node;
  const { keep, keys } = { ...HISTORY_DEFAULTS, ...node.configuration.history };
  const nowMs = toMs(timers.timestamp());
  const { stepMs, firstMs, starts } = chooseRange(asked, nowMs, keep);
  const endMs = firstMs + starts.length * stepMs;
  const range = { from: toIso(firstMs), to: toIso(endMs) };
  const head = {
    ...range,
    stepMs,
    keptFrom: toIso(nowMs - keep),
    keys,
    isOn: !!recorder,
    now: toIso(nowMs),
    isUnfinished: endMs > nowMs,
  };
  if (recorder === undefined || starts.length === 0)
    return { ...head, policies: [], events: [], gaps: [] };
  const gaps = new Set<string>();
  // An event of the first ten seconds may be in the step before.
  const all = await collect(
    node,
    { ...asked, stepMs, starts: [firstMs - stepMs, ...starts] },
    gaps,
  );
  const steps = all.slice(1);
  const isCut = steps.some((step) => step.isCut);
  if (isCut)
    gaps.add(
      "Parts of the history were too large or damaged, so some policies or events are missing.",
    );
  if (steps.some((step) => step.isNewer))
    gaps.add(
      "Parts of the history are skipped, because a newer version of Tidegate wrote them; upgrade this node.",
    );
  const { log } = node.control.changes;
  const changes = await inSlices(changesIn(log, range, asked.isShown, keys === "plain"), timers);
  if (changes.length === MAX_CHANGES) gaps.add(`Only the last ${MAX_CHANGES} changes are shown.`);
  const spans = collectSpans(all, node);
  const knownMs = isCut ? 0 : Math.min(endMs, nowMs);
  const { events: ofNodes, silent } = findEvents(spans, { fromMs: firstMs, knownMs, nowMs });
  if (silent.length > 0)
    gaps.add(
      `Requests may be missing: ${listFirstNames(silent)} crashed, or could not write the history.`,
    );
  const events = [...ofNodes, ...changes]
    .filter(({ at, until, kind }) => {
      const last = kind === "outage" ? (until ?? range.to) : at;
      return at < range.to && last >= range.from;
    })
    .sort((a, b) => toMs(a.at) - toMs(b.at));
  const traffic = await inSlices(showSteps(steps, starts.map(toIso), asked, recorder), timers);
  return { ...head, ...traffic, firstStartAt: findFirstStart(spans), events, gaps: [...gaps] };
}

/** A dashboard checks no requests, so its own start is no event of the traffic. */
function collectSpans(steps: readonly Step[], { name, onlyWatches }: ServiceNode): Span[] {
  const isOwnLifetime = (span: Span) => span.kind === "node" && span.node === name;
  const spans = addSpans(steps.flatMap((step) => step.spans));
  return onlyWatches ? spans.filter((span) => !isOwnLifetime(span)) : spans;
}

function findFirstStart(spans: readonly Span[]): string | undefined {
  const starts = spans.filter(({ kind }) => kind === "node").map(({ atMs }) => toIso(atMs));
  return starts.sort()[0];
}

function* showSteps(
  steps: readonly Step[],
  times: readonly string[],
  { key, search }: HistoryQuestion,
  recorder: Recorder,
): Steps<Pick<History, "policies" | "key" | "matches">> {
  const byStep = steps.map(({ tallies }) => new Map(tallies.map((tally) => [tally.policy, tally])));
  const names = [...new Set(byStep.flatMap((tallies) => [...tallies.keys()]))].sort();
  const seriesOf = (policy: string) => byStep.map((tallies) => tallies.get(policy));
  const totals: PolicyTally[] = [];
  for (const policy of names) totals.push(yield* sumTallies(seriesOf(policy)));
  const found =
    key === undefined ? undefined : findKey(seriesOf(names[0]!), times, recorder.keyOf(key));
  return {
    policies: yield* mapSteps(totals, (total) => showPolicy(total, seriesOf(total.policy), times)),
    key: found && { ...found, key: key! },
    matches: search === undefined ? undefined : yield* findMatches(totals, search),
  };
}

/** Chooses the shortest steps that are still kept, and not too many. */
function chooseRange(asked: HistoryQuestion, nowMs: number, keepMs: number) {
  const fromMs = Math.max(asked.fromMs, nowMs - keepMs);
  const endMs = Math.min(asked.toMs, nowMs + 1);
  const tiers = TIERS.filter((tier) => asked.isFine || tier !== FINE_TIER);
  const { stepMs } = tiers.find(
    (tier) => fromMs >= nowMs - tier.keepMs && endMs - fromMs <= MAX_STEPS * tier.stepMs + 1,
  )!;
  const firstMs = startOf(fromMs, stepMs);
  const length = fromMs < endMs ? Math.ceil((endMs - firstMs) / stepMs) : 0;
  return {
    stepMs,
    firstMs,
    starts: Array.from({ length }, (_, index) => firstMs + index * stepMs),
  };
}

async function collect(
  { recorder, peerSteps, timers }: ServiceNode,
  { stepMs, starts, isShown }: HistoryQuestion & { stepMs: number; starts: readonly number[] },
  gaps: Set<string>,
): Promise<Step[]> {
  const steps: Step[] = [];
  let isStored = true;
  const silent = new Set<string>();
  for (let first = 0; first < starts.length; first += PAGE_STEPS) {
    const page = { stepMs, starts: starts.slice(first, first + PAGE_STEPS) };
    const [local, peers] = await Promise.all([
      recorder!.read(page, isStored),
      peerSteps(page, silent),
    ]);
    if (local.failure !== undefined) {
      isStored = false;
      gaps.add(
        `The history shows only the last few minutes on this node, because ${local.failure}.`,
      );
    }
    for (const [name, packed] of peers) if (packed === undefined) silent.add(name);
    for (const [index, step] of local.steps.entries()) {
      const all = [step];
      for (const packed of peers.values()) {
        const other = await unpack(packed?.[index] ?? null);
        // Peers that share a directory have the same steps.
        const writers = new Map(all.flatMap((step) => step.writers));
        if (!other.writers.some(([writer]) => writers.has(writer))) all.push(other);
      }
      const shown = all.map((step) => ({
        ...step,
        tallies: step.tallies.filter(({ policy }) => isShown(policy)),
      }));
      steps.push(await inSlices(addSteps(shown), timers));
    }
  }
  for (const name of silent) gaps.add(`Node ${name} does not answer; its history is missing here.`);
  const shortage = isStored ? await recorder!.findShortage() : undefined;
  if (shortage !== undefined)
    gaps.add(`Recent requests and denials may be missing, because ${shortage}.`);
  else if (isStored && recorder!.failure !== undefined)
    gaps.add(`This node could not save its recent history, because ${recorder!.failure}.`);
  return steps;
}

type TallyByStep = readonly (PolicyTally | undefined)[];

/** Like addTallies(), in slices, since a range may have 100,000 keys. */
function* sumTallies(series: TallyByStep): Steps<PolicyTally> {
  const tallies = series.filter((tally) => tally !== undefined);
  const keys = new Map<string, KeyTally>();
  for (const tally of tallies) {
    for (const next of tally.keys)
      keys.set(next.key, keys.has(next.key) ? addKeys(keys.get(next.key)!, next) : next);
    yield;
  }
  return {
    ...addTallies(tallies.map((tally) => ({ ...tally, keys: [] }))),
    keys: [...keys.values()],
  };
}

/** Denied keys come first. Among them, "ann@example.com" finds Ann before Joann, however often each was denied. */
function* findMatches(totals: readonly PolicyTally[], search: string): Steps<History["matches"]> {
  const words = search.toLowerCase().trim().split(/\s+/);
  const spaced = (text: string) => ` ${text.replace(/[^\p{L}\p{N}._+-]/gu, " ")} `;
  const found: { policy: string; tally: KeyTally; rank: number }[] = [];
  for (const { policy, keys } of totals)
    for (const tally of keys) {
      yield;
      const key = tally.key.toLowerCase();
      if (/^hash:[\da-f]{16}$/.test(key) || !words.every((word) => key.includes(word))) continue;
      const isWhole = words.every((word) => spaced(key).includes(spaced(word)));
      found.push({ policy, tally, rank: 2 * Math.sign(tally.denied) + Number(isWhole) });
    }
  return found
    .sort(
      (a, b) => b.rank - a.rank || b.tally.denied - a.tally.denied || b.tally.units - a.tally.units,
    )
    .slice(0, MAX_MATCHES)
    .map(({ policy, tally }) => ({ policy, ...showKey(tally) }));
}

function showPolicy(
  total: PolicyTally,
  series: TallyByStep,
  times: readonly string[],
): PolicyHistory {
  const denialsOf = ({ denied, shadowDenied = 0 }: KeyTally | PolicyTally) => denied + shadowDenied;
  return {
    ...showTraffic(total),
    deniedWithoutKey: denialsOf(total) - sumOf(total.keys, denialsOf),
    points: times.map((at, index) => ({
      at,
      ...totalsOf(series[index] ?? emptyTally(total.policy)),
    })),
  };
}

function findKey(series: TallyByStep, times: readonly string[], key: string): History["key"] {
  const keyTallies = series.map((tally) => tally?.keys.find((other) => other.key === key));
  const found = keyTallies.filter((keyTally) => keyTally !== undefined);
  if (found.length === 0) return undefined;
  const points = times.map((at, index) => {
    const { units = 0, allowed = 0, denied = 0, shadowDenied = 0 } = keyTallies[index] ?? {};
    return { at, units, allowed, denied, shadowDenied };
  });
  return { ...showKey(found.reduce(addKeys)), points };
}

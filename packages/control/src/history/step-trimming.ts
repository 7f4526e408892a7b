// Makes a step of the history smaller by dropping detail. Each level keeps less than the one before: first fewer keys
// for each policy, then fewer policies and spans (the lifetimes of nodes, outages and other events).

import { mapSteps, type Steps } from "../base/slices.ts";
import { TALLY_KEYS, trimKeys } from "../traffic/key-rankings.ts";
import type { Span, Step } from "./step.ts";

const MAX_SPANS = 200;
const MAX_POLICIES = 1_000;

/** How many keys each policy keeps at each level. Beyond the last, each level halves the policies and the spans. */
const KEYS_BY_LEVEL = [
  TALLY_KEYS,
  ...[500, 350, 200, 100, 50].map((denied) => ({ ...TALLY_KEYS, denied })),
  { denied: 20, used: 5 },
  { denied: 10, used: 3 },
  { denied: 10, used: 1 },
  { denied: 5, used: 1 },
  { denied: 2, used: 1 },
  { denied: 1, used: 0 },
];

/** Returns the step at a level. `startMs` is the start of the step. */
export function* trimStep(step: Step, level: number, startMs: number): Steps<Step> {
  const keyLevel = Math.min(level, KEYS_BY_LEVEL.length - 1);
  const halvings = level - keyLevel;

  const busiest = step.tallies
    .toSorted((a, b) => b.denied - a.denied || b.allowed - a.allowed)
    .slice(0, MAX_POLICIES >> halvings);
  const { spans, isCut: areSpansCut } = trimSpans(step.spans, MAX_SPANS >> halvings, startMs);
  const tallies = yield* mapSteps(busiest, (tally) => trimKeys(tally, KEYS_BY_LEVEL[keyLevel]!));

  const isCut = step.isCut || areSpansCut || tallies.length < step.tallies.length;
  return { ...step, tallies, spans, level, isCut };
}

/**
 * Keeps faults first, and short jobs last: processes that have started and stopped within the step. To drop those
 * leaves no gap, because their requests stay counted. An older process must keep its stop, or it would seem to have
 * crashed.
 */
function trimSpans(all: readonly Span[], max: number, startMs: number) {
  const isShortJob = ({ kind, isOver, atMs }: Span) => kind === "node" && isOver && atMs >= startMs;
  const isFault = ({ kind }: Span) => kind === "outage" || kind === "loss";

  const others = all.filter((span) => !isFault(span) && !isShortJob(span));
  const needed = [...all.filter(isFault), ...others];
  const spans = [...needed, ...all.filter(isShortJob)].slice(0, max);
  return { spans, isCut: needed.length > max };
}

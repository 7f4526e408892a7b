// Reads steps of the history: the sums of all nodes over ten seconds, a minute, and so on. It adds the intervals that
// this node has not written yet, so the latest traffic shows at once, and even while the store is down.

import { messageOf } from "tidegate/internal/platform";
import { inSlices } from "../base/slices.ts";
import type { Timers } from "../base/timers.ts";
import type { StepPage, StepStore } from "../cluster/step-store.ts";
import type { CurrentInterval } from "./current-interval.ts";
import type { Interval } from "./interval.ts";
import { addSteps, nameOf, type Step, startOf } from "./step.ts";
import { unpack } from "./step-codec.ts";
import type { StepWriter } from "./step-writer.ts";
import type { UnwrittenIntervals } from "./unwritten-intervals.ts";

interface StepSources {
  readonly store: StepStore;
  /** The intervals that have ended, and wait to be written. */
  readonly unwritten: UnwrittenIntervals;
  readonly current: CurrentInterval;
  /** Knows which of this node's intervals a stored step has already. */
  readonly writer: StepWriter;
  readonly timers: Timers;
}

export interface ReadSteps {
  /** One for each start on the page. */
  readonly steps: Step[];
  /** Why the store could not be read. The steps then have only this node's unwritten data. */
  readonly failure: string | undefined;
}

export async function readSteps(
  sources: StepSources,
  page: StepPage,
  { asksStore }: { asksStore: boolean },
): Promise<ReadSteps> {
  const { stepMs, starts } = page;
  // These come first. An interval that is written during the read could otherwise be missing from both sources.
  const unwritten = await findUnwritten(sources, page);

  let packed: readonly (string | null)[] = [];
  let failure: string | undefined;
  try {
    if (asksStore) packed = await sources.store.get(starts.map((atMs) => nameOf(stepMs, atMs)));
  } catch (error) {
    failure = messageOf(error);
  }

  const steps: Step[] = [];
  for (const [index, atMs] of starts.entries()) {
    const stored = await unpack(packed[index] ?? null);
    const intervals = unwritten.filter(({ sinceMs }) => startOf(sinceMs, stepMs) === atMs);
    steps.push(await addUnwritten(sources, stored, intervals));
  }
  return { steps, failure };
}

/** Returns the waiting intervals and the current one, as far as they belong to the steps of a page. */
async function findUnwritten(
  { unwritten, current }: StepSources,
  { stepMs, starts }: StepPage,
): Promise<Interval[]> {
  const isOnPage = ({ sinceMs }: { sinceMs: number }) => starts.includes(startOf(sinceMs, stepMs));
  const tallies = isOnPage(current) ? await current.collectTallies() : undefined;

  const waiting = unwritten.intervals.filter(isOnPage);
  return tallies === undefined ? waiting : [...waiting, current.snapshot(tallies)];
}

async function addUnwritten(
  { writer, timers }: StepSources,
  stored: Step,
  intervals: readonly Interval[],
): Promise<Step> {
  const missing: Step[] = [];
  for (const interval of intervals) {
    if (!writer.isWritten(interval, stored)) missing.push(await writer.toStep(interval));
  }

  if (missing.length === 0) return stored;
  return inSlices(addSteps([stored, ...missing]), timers);
}

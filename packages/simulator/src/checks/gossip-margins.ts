// The reasons why a node with gossip may deny a request that would have fitted. Each is a margin: a number of units
// that may still be free at a denial. An infinite margin excuses any denial.
//
// Two margins need only the denial. The other two need the history of its key, and so have a `create…` function.

import { type CompiledLimit, isBucket } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import type { RunningTotal } from "../world/sums.ts";
import { type Attempt, isSameProcess, type Margin, sumUp } from "./attempts.ts";
import { thinningPeriodUs } from "./gossip-durations.ts";
import { windowOf } from "./usage-counters.ts";

/** A bucket refills in fractions of a unit. A node rounds twice, each time against the request by up to one unit. */
const ROUNDED_UNITS = 2;
/** A sliding window counts the current window and the one before. */
const COUNTED_WINDOWS = 2;
/** A node matches each window of a peer with its own nearest one, which may be this far away. */
const MAX_SHIFT_WINDOWS = 0.5;

/** How the denying node sees a key. */
interface NodeView {
  readonly limits: readonly CompiledLimit[];
  /** The allowed requests of all nodes. */
  readonly counted: readonly Attempt[];
  /** The offset of its clock. */
  readonly skewUs: number;
}

/** With `partition: "share"`, a node that misses a peer keeps only a share of the limit. That excuses any denial. */
export function partitionMargin({ policy, gossip }: Attempt): number {
  const isDivided =
    policy.partition === "share" && gossip!.peers.some(({ state }) => state === "unreachable");
  return isDivided ? Number.POSITIVE_INFINITY : 0;
}

export function roundingMargin(_denial: Attempt, limit: CompiledLimit): number {
  return isBucket(limit) ? ROUNDED_UNITS : 0;
}

/**
 * If several nodes get a key that is over its limit, each thins it out: it denies a fraction of its requests for a
 * while. Each denial prolongs that on its node, so only the first of a series needs another excuse.
 */
export function createThinningMargin(
  setup: RunSetup,
  denial: Attempt,
  attempts: readonly Attempt[],
): Margin {
  const denials = sumUp(attempts, (other) =>
    isSameProcess(other, denial) && !other.allowed ? 1 : 0,
  );
  return ({ atUs }) => {
    // The interval includes both ends, and a denial must not excuse itself.
    const justBeforeUs = atUs - 1;
    const isThinned = denials.between(atUs - thinningPeriodUs(setup), justBeforeUs) > 0;
    return isThinned ? Number.POSITIVE_INFINITY : 0;
  };
}

/**
 * Near the end of a window, clocks disagree. A peer whose clock is a second ahead counts a request at 11:59:59.5 for
 * the minute 12:00, and so does every node that hears of it. Such misplaced units may fill a window early.
 */
export function createClockSkewMargin(view: NodeView): Margin {
  const windows: CompiledLimit[] = view.limits.filter((limit) => !isBucket(limit));
  const misplaced = new Map(windows.map((limit) => [limit, sumMisplacedUnits(limit, view)]));

  return ({ atUs }, limit) => {
    const lookBackUs = (COUNTED_WINDOWS + MAX_SHIFT_WINDOWS) * limit.windowUs;
    return misplaced.get(limit)?.between(atUs - lookBackUs, atUs) ?? 0;
  };
}

/** Sums the units that their node and the denying node put into different windows. */
function sumMisplacedUnits(limit: CompiledLimit, view: NodeView): RunningTotal {
  return sumUp(view.counted, ({ atUs, skewUs, cost }) => {
    // Once a clock has been set, its window is unknown.
    if (skewUs === undefined) return cost;
    const isInSameWindow = windowOf(limit, atUs + skewUs) === windowOf(limit, atUs + view.skewUs);
    return isInSameWindow ? 0 : cost;
  });
}

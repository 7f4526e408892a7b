// The reasons why a node with gossip may deny a request that would have fitted. Each is a margin: a number of units
// that may still be free at a denial. An infinite margin excuses any denial.

import { type CompiledLimit, isBucket } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import type { RunningTotal } from "../world/sums.ts";
import { type Attempt, isSameProcess, type Margin, sumUp } from "./attempts.ts";
import { overLimitUs } from "./gossip-spans.ts";
import { windowOf } from "./usage-counters.ts";

/** A gossiping node rounds the units in use of a bucket up, and its overflow down. */
const ROUNDED_UNITS = 2;
/** A sliding window counts two windows, and the matching ones of a peer begin up to half a window earlier. */
const SHIFTED_WINDOWS = 2.5;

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
export function thinningMargin(
  setup: RunSetup,
  denial: Attempt,
  attempts: readonly Attempt[],
): Margin {
  const denials = sumUp(attempts, (other) =>
    isSameProcess(other, denial) && !other.allowed ? 1 : 0,
  );
  return ({ atUs }) => {
    const isThinned = denials.between(atUs - overLimitUs(setup), atUs - 1) > 0;
    return isThinned ? Number.POSITIVE_INFINITY : 0;
  };
}

/** A window may also count the recent units that the clock of a peer has put into another window. */
export function clockSkewMargin(here: NodeView): Margin {
  const windows: CompiledLimit[] = here.limits.filter((limit) => !isBucket(limit));
  const shifted = new Map(windows.map((limit) => [limit, sumUpShifted(limit, here)]));
  return ({ atUs }, limit) =>
    shifted.get(limit)?.between(atUs - SHIFTED_WINDOWS * limit.windowUs, atUs) ?? 0;
}

/** Sums the units that the clock of their node puts into another window. */
function sumUpShifted(limit: CompiledLimit, here: NodeView): RunningTotal {
  return sumUp(here.counted, ({ atUs, skewUs, cost }) => {
    const isSame =
      skewUs !== undefined &&
      windowOf(limit, atUs + skewUs) === windowOf(limit, atUs + here.skewUs);
    return isSame ? 0 : cost;
  });
}

// How early each coordination and failure setting may deny a key: "False denials" in docs/measurements/bounds.md.
// The strictest allowance is that of "central": a denial needs a full limit. The others are derived from it.

import type { Source } from "tidegate";
import {
  type CompiledLimit,
  type GossipStatus,
  isBucket,
  type Policy,
  partOfLimit,
} from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { RunningTotal } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import { maxDebt } from "./credit-allowance.ts";
import { overLimitUs, spreadUs } from "./gossip-spans.ts";
import { countSharing, limitInRegion } from "./node-limits.ts";
import { windowOf } from "./usage-counters.ts";

/** A cached denial has its wait in whole milliseconds. */
const CACHE_US = 1_000;
/** A gossiping node rounds the units in use of a bucket up, and its overflow down. */
const ROUNDED_UNITS = 2;
/** A sliding window counts two windows, and the matching ones of a peer begin up to half a window earlier. */
const SHIFTED_WINDOWS = 2.5;

/** The attempt of a request to take units from one counter, with its outcome. */
export interface Attempt {
  readonly request: SimulatedRequest;
  readonly policy: Policy;
  readonly cost: number;
  /** Units that may be charged at an unknown time: by a settlement, or by a call that got no answer. */
  readonly lateUnits: number;
  readonly allowed: boolean;
  readonly source: Source | "lost";
  /** The virtual time of the decision. */
  readonly atUs: number;
  readonly node: number;
  /** Number of restarts of the node before the decision. */
  readonly generation: number;
  /** The state of a gossiping node at a denial. */
  readonly gossip?: Pick<GossipStatus, "peers"> | undefined;
  /** The offset of the node's clock; undefined once that clock was set. */
  readonly skewUs: number | undefined;
}

/** A denial is justified if the counted requests, its cost and the margin together exceed one of the limits. */
export interface DenialAllowance {
  readonly limits: readonly CompiledLimit[];
  /** The allowed requests that count. */
  readonly counted: readonly Attempt[];
  /** The offset of the clock that the limits use. */
  readonly skewUs: number;
  /** The count may be this old. */
  readonly ageUs: number;
  /** Returns the units that may be left after the denied cost. */
  margin(denial: Attempt, limit: CompiledLimit): number;
}

/**
 * Returns the allowance for the denials of one node and source, or "any" if those cannot be judged.
 * @param denial one of these denials.
 * @param all the attempts on its counter, in order of time.
 */
export function findAllowance(
  setup: RunSetup,
  denial: Attempt,
  all: readonly Attempt[],
): DenialAllowance | "any" {
  const { scenario, configuration } = setup;
  const { policy, source, node, generation, skewUs } = denial;

  // These denials depend on more than the key's own requests under one set of limits.
  if (all.some((other) => other.policy.identity !== policy.identity)) return "any";
  if (policy.hasPermits) return "any";
  if (source === "fail-closed" && policy.onStoreFailure === "deny") return "any";

  const attempts = configuration.options.regions
    ? all.filter((other) => scenario.regions[other.node] === scenario.regions[node])
    : all;
  const exact = createExactAllowance(setup, denial, attempts);
  const isFallback = source === "fallback";
  if (!isFallback && configuration.coordination === "central") return exact;
  if (!isFallback && configuration.coordination === "hybrid") {
    return widenForCredit(exact, maxDebt(setup, policy, node));
  }

  // The remaining cases are decided by the node's own clock.
  if (skewUs === undefined) return "any";
  if (configuration.gossip) return widenForGossip(setup, { ...exact, skewUs }, denial, attempts);

  // The node counts alone, so only the settlements of a backend can charge units late.
  const counted = exact.counted.filter(
    (other) => other.node === node && other.generation === generation,
  );
  const alone = { ...exact, counted, skewUs, margin: scenario.backend ? exact.margin : () => 0 };
  if (isFallback && policy.onStoreFailure === "share") {
    return narrowToShare(setup, alone, node, attempts);
  }
  return alone;
}

function createExactAllowance(
  setup: RunSetup,
  { policy, source, node }: Attempt,
  attempts: readonly Attempt[],
): DenialAllowance {
  const hardLimits = policy.limits.filter(({ soft }) => !soft);
  const late = sumUp(attempts, ({ lateUnits }) => lateUnits);
  // A fallback counts apart from the store, and "fail-open" counts nowhere.
  const isOnSameCounter = (other: Attempt) =>
    other.source !== "fail-open" && (other.source === "fallback") === (source === "fallback");

  return {
    limits: hardLimits.map((limit) => limitInRegion(setup, limit, node)),
    counted: attempts.filter((other) => other.allowed && isOnSameCounter(other)),
    skewUs: 0,
    ageUs: source === "cache" ? CACHE_US : 0,
    // A call may be charged before it times out.
    margin: ({ atUs }) => late.between(0, atUs + 1_000 * policy.timeoutMs),
  };
}

/** A cost above the share must pass if the share is unused. The debt that it leaves may last beyond a window. */
function narrowToShare(
  setup: RunSetup,
  alone: DenialAllowance,
  node: number,
  attempts: readonly Attempt[],
): DenialAllowance {
  const nodes = countSharing(setup, node).max;
  const limits = alone.limits.map((limit) => partOfLimit(limit, 1, nodes));
  const largestCost = attempts.reduce((max, { cost }) => Math.max(max, cost), 0);
  const debtsUs = limits.map((limit) =>
    isBucket(limit) || limit.limit === 0 || largestCost <= limit.limit
      ? 0
      : limit.windowUs * (1 + largestCost / limit.limit),
  );

  return {
    ...alone,
    limits,
    ageUs: Math.max(...debtsUs),
    margin: (denial, limit) => alone.margin(denial, limit) - Math.max(denial.cost - limit.limit, 0),
  };
}

function widenForCredit(exact: DenialAllowance, debt: number): DenialAllowance {
  if (debt === 0) return exact;
  return {
    ...exact,
    // A denied payment holds until the limit is free again, which takes a sliding window two lengths.
    ageUs: 2 * Math.max(...exact.limits.map(({ windowUs }) => windowUs)),
    margin: (denial, limit) => exact.margin(denial, limit) + debt,
  };
}

/** A node counts only units that were allowed, so it denies no key within its limit. The exceptions are named below. */
function widenForGossip(
  setup: RunSetup,
  exact: DenialAllowance,
  { policy, node, generation }: Attempt,
  attempts: readonly Attempt[],
): DenialAllowance {
  const isHere = (other: Attempt) => other.node === node && other.generation === generation;
  const isShared = !attempts.every(isHere);
  const overUs = overLimitUs(setup);
  const denied = sumUp(attempts, (other) => (isHere(other) && !other.allowed ? 1 : 0));
  const shifted = new Map(
    exact.limits
      .filter((limit) => !isBucket(limit))
      .map((limit) => [limit, sumUpShifted(limit, exact)]),
  );

  return {
    ...exact,
    // A node thins out a key that is over its limit: it denies a share of its requests. A peer's debt starts that too.
    ageUs: isShared && exact.limits.some(isBucket) ? spreadUs(setup) + overUs : 0,
    margin(denial, limit) {
      const { atUs, gossip } = denial;
      // Each denial prolongs the thinning, so only the first of a series is judged.
      const isThinned = isShared && denied.between(atUs - overUs, atUs - 1) > 0;
      // In a partition, "share" leaves each side only a share of the limit.
      const isDivided =
        policy.partition === "share" && gossip!.peers.some(({ state }) => state === "unreachable");
      if (isThinned || isDivided) return Number.POSITIVE_INFINITY;

      const late = exact.margin(denial, limit);
      if (isBucket(limit)) return late + (isShared ? ROUNDED_UNITS : 0);
      return late + shifted.get(limit)!.between(atUs - SHIFTED_WINDOWS * limit.windowUs, atUs);
    },
  };
}

/** Sums the units that the clock of their node puts into another window. */
function sumUpShifted(limit: CompiledLimit, here: DenialAllowance): RunningTotal {
  return sumUp(here.counted, ({ atUs, skewUs, cost }) => {
    const isSame =
      skewUs !== undefined &&
      windowOf(limit, atUs + skewUs) === windowOf(limit, atUs + here.skewUs);
    return isSame ? 0 : cost;
  });
}

function sumUp(attempts: readonly Attempt[], unitsOf: (attempt: Attempt) => number): RunningTotal {
  const total = new RunningTotal();
  for (const attempt of attempts) total.add(attempt.atUs, unitsOf(attempt));
  return total;
}

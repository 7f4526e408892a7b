// A node rarely knows the exact count of a key, so it may deny a request that would have fitted. An allowance says how
// early it may do so. It depends on which count decided the denial: the store's, the node's own, or that of gossip.
// The rules are those of "False denials" in docs/reference/bounds.md.
//
//   exact        the store's count: the limit must be full. Each of the others changes some fields of this one.
//   ├ credit     plus the debt that nodes have not paid yet
//   ├ gossip     by the node's clock, plus the margins of gossip-margins.ts
//   ├ fallback   by the node's clock, which continues the store's count
//   └ local      only the node's own requests, by its clock
//     └ share    against the node's share of each limit, less its part of the store's count

import { type CompiledLimit, isBucket, partOfLimit } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { type Attempt, isSameProcess, type Margin, sumUp } from "./attempts.ts";
import { maxDebt } from "./credit-allowance.ts";
import { spreadUs, thinningPeriodUs } from "./gossip-durations.ts";
import {
  createClockSkewMargin,
  createThinningMargin,
  partitionMargin,
  roundingMargin,
} from "./gossip-margins.ts";
import { countSharing, limitInRegion } from "./node-limits.ts";

/** A cached denial has its wait in whole milliseconds. */
const CACHE_US = 1_000;
/** A unit counts for two windows at most, and for one more if it has moved between a node and the store. */
const MAX_WINDOWS = 3;

/** A denial is justified if the counted requests, its cost and all margins together exceed one of the limits. */
export interface DenialAllowance {
  readonly limits: readonly CompiledLimit[];
  /** The allowed requests that count. */
  readonly counted: readonly Attempt[];
  /** The offset of the clock that the limits use. */
  readonly skewUs: number;
  /** It is enough that a limit was exceeded this long before the denial. */
  readonly ageUs: number;
  readonly margins: readonly Margin[];
}

/** The input of each rule below. */
interface DenialContext {
  readonly setup: RunSetup;
  readonly denial: Attempt;
  /** The attempts that share a limit with the denial, in order of time. */
  readonly attempts: readonly Attempt[];
}

/**
 * Returns the allowance for the denials of one node and source. They are "not-judged", and so all excused, if the
 * count behind them cannot be reconstructed.
 * @param denial one of these denials.
 * @param all the attempts on its counter, in order of time.
 */
export function findAllowance(
  setup: RunSetup,
  denial: Attempt,
  all: readonly Attempt[],
): DenialAllowance | "not-judged" {
  if (!dependsOnlyOnUsage(denial, all)) return "not-judged";

  const { scenario, configuration } = setup;
  const { coordination, options } = configuration;
  const { policy, source, node, skewUs } = denial;
  const isInRegion = (other: Attempt) => scenario.regions[other.node] === scenario.regions[node];
  const context = { setup, denial, attempts: options.regions ? all.filter(isInRegion) : all };

  const isFallback = source === "fallback";
  if (!isFallback && coordination === "central") return exactAllowance(context);
  if (!isFallback && coordination === "hybrid") return creditAllowance(context);

  // Without a store, the node's clock decides. Once that was set, the windows and refills are unknown.
  if (skewUs === undefined) return "not-judged";
  if (configuration.gossip) return gossipAllowance(context, skewUs);
  if (isFallback && policy.onStoreFailure === "share") return shareAllowance(context, skewUs);
  return isFallback ? fallbackAllowance(context, skewUs) : localAllowance(context, skewUs);
}

/** Whether a denial depends only on the key's requests under one set of limits. */
function dependsOnlyOnUsage({ policy, source }: Attempt, attempts: readonly Attempt[]): boolean {
  const changesLimits = attempts.some((other) => other.policy.identity !== policy.identity);
  const isForOutage = source === "fail-closed" && policy.onStoreFailure === "deny";
  return !changesLimits && !isForOutage && !policy.hasPermits;
}

/** The strictest allowance, that of "central": the limit must be full. The others are variations of it. */
function exactAllowance({ setup, denial, attempts }: DenialContext): DenialAllowance {
  const { policy, source, node } = denial;
  const hardLimits = policy.limits.filter(({ soft }) => !soft);
  const counted = attempts.filter((other) => other.allowed && other.source !== "fail-open");
  const handedBack = counted.filter((other) => other.source === "fallback");

  // A call that is recorded as timed out after the denial may have been charged before it.
  const late = sumUp(attempts, ({ lateUnits }) => lateUnits);
  const lateCharges: Margin = ({ atUs }) => late.between(0, atUs + 1_000 * policy.timeoutMs);

  return {
    limits: hardLimits.map((limit) => limitInRegion(setup, limit, node)),
    counted,
    skewUs: 0,
    ageUs: source === "cache" ? CACHE_US : 0,
    margins: [lateCharges, createMovedMargin(setup, handedBack)],
  };
}

/**
 * Units that move between a node and the store keep their window. But in a log they may count for up to one window
 * longer, and so may they in a bucket that was divided into shares, or if the two clocks differ.
 */
function createMovedMargin({ scenario }: RunSetup, moved: readonly Attempt[]): Margin {
  const units = sumUp(moved, ({ cost }) => cost);
  const clocksDiffer =
    scenario.clockSkewMs > 0 || scenario.faults.some(({ fault }) => fault === "clock-step");

  return ({ atUs, policy }, limit) => {
    const isDivided = isBucket(limit) && policy.onStoreFailure === "share";
    const isInexact = limit.algorithm === "sliding-log" || isDivided || clocksDiffer;
    return isInexact ? units.between(atUs - MAX_WINDOWS * limit.windowUs, atUs) : 0;
  };
}

/** The node continues from the store's last answer, which may have the requests of all nodes. */
function fallbackAllowance(context: DenialContext, skewUs: number): DenialAllowance {
  const exact = exactAllowance(context);
  const fromStore = exact.counted.filter(({ source }) => source !== "fallback");
  return {
    ...exact,
    skewUs,
    margins: [...exact.margins, createMovedMargin(context.setup, fromStore)],
  };
}

/** With credit, nodes pay the store for their requests later. The debt of a key may be missing from its limit. */
function creditAllowance(context: DenialContext): DenialAllowance {
  const { setup, denial } = context;
  const exact = exactAllowance(context);
  const debt = maxDebt(setup, denial.policy, denial.node);
  if (debt === 0) return exact;

  // If the store denies a payment, the node denies the key until the limit has room. That can take two windows.
  const ageUs = 2 * Math.max(...exact.limits.map(({ windowUs }) => windowUs));
  return { ...exact, ageUs, margins: [...exact.margins, () => debt] };
}

/** The node counts only the requests that it has allowed since its start. */
function localAllowance(context: DenialContext, skewUs: number): DenialAllowance {
  const exact = exactAllowance(context);
  return {
    ...exact,
    skewUs,
    counted: exact.counted.filter((other) => isSameProcess(other, context.denial)),
    // No calls can time out here, so only the settlements of a backend charge units late.
    margins: context.setup.scenario.backend ? exact.margins : [],
  };
}

/** Like `localAllowance`, for the node's share of each limit. */
function shareAllowance(context: DenialContext, skewUs: number): DenialAllowance {
  const { setup, denial, attempts } = context;
  const local = localAllowance(context, skewUs);
  const nodes = countSharing(setup, denial.node).max;
  const shares = local.limits.map((limit) => partOfLimit(limit, 1, nodes));
  const largestCost = attempts.reduce((max, { cost }) => Math.max(max, cost), 0);

  // An unused share of 10 must allow even a cost of 30, so that cost is no excuse for a denial. A margin of -20 makes
  // it count as 10.
  const capCostAtShare: Margin = ({ cost }, share) => -Math.max(cost - share.limit, 0);

  // The share starts with its part of the store's count, rounded up. That lacks the node's own units of this outage.
  const counted = local.counted.filter(({ source }) => source === "fallback");
  const ownByOutage = Map.groupBy(counted, ({ timelyAnswers }) => timelyAnswers);
  const ownUnits = new Map(
    [...ownByOutage].map(([outage, own]) => [outage, sumUp(own, ({ cost }) => cost)]),
  );
  const exact = exactAllowance(context);
  const [lateCharges, movedMargin] = exact.margins;
  const allUnits = sumUp(exact.counted, ({ cost }) => cost);
  const partOfStoreCount: Margin = (denied, share) => {
    const fromUs = denied.atUs - MAX_WINDOWS * share.windowUs;
    const own = ownUnits.get(denied.timelyAnswers)?.between(fromUs, denied.atUs) ?? 0;
    const inStore = allUnits.between(fromUs, denied.atUs) - own;
    const moved = Math.max(movedMargin!(denied, share) - own, 0);
    return Math.ceil(
      (inStore + moved + lateCharges!(denied, share)) / countSharing(setup, denial.node).min,
    );
  };

  return {
    ...local,
    counted,
    limits: shares,
    ageUs: Math.max(...shares.map((share) => timeToRepayUs(share, largestCost))),
    margins: [...local.margins, capCostAtShare, partOfStoreCount],
  };
}

/**
 * Returns how long an oversized cost may keep a share full. With a share of 10, a cost of 30 does so for up to four
 * windows: the current one, and three to repay it. A bucket needs no extra time, as the cost stays in its usage until
 * it is refilled.
 */
function timeToRepayUs(share: CompiledLimit, cost: number): number {
  if (isBucket(share) || share.limit === 0 || cost <= share.limit) return 0;
  return share.windowUs * (1 + cost / share.limit);
}

/**
 * Gossip counts only units that were allowed, so it is nearly exact. The main exception is thinning: if several nodes
 * get a key that is over its limit, each denies a fraction of its requests for a while.
 */
function gossipAllowance(context: DenialContext, skewUs: number): DenialAllowance {
  const { setup, denial, attempts } = context;
  const exact = { ...exactAllowance(context), skewUs };
  const margins = [...exact.margins, partitionMargin, createClockSkewMargin(exact)];
  if (attempts.every((other) => isSameProcess(other, denial))) return { ...exact, margins };

  return {
    ...exact,
    // Thinning also starts when this node learns that a peer has overdrawn the bucket, which may be long afterwards.
    ageUs: exact.limits.some(isBucket) ? spreadUs(setup) + thinningPeriodUs(setup) : 0,
    margins: [...margins, roundingMargin, createThinningMargin(setup, denial, attempts)],
  };
}

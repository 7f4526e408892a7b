// Under gossip, nodes decide alone and tell each other their counts later, so together they can exceed a limit. The
// promised bound (docs/reference/bounds.md) grows with the allowed units, and would still hold if nodes stopped
// reporting early or thinning their traffic. So this file estimates a tighter bound: the excess that is usual in the
// random scenarios. That is no promise, and a flood exceeds it.

import type { CompiledLimit } from "tidegate/internal";
import type { CheckResult, Scenario } from "tidegate-simulator";
import { roundUs } from "../../../packages/simulator/src/checks/gossip-durations.ts";
import type { RunSetup } from "../../../packages/simulator/src/measure/run-setup.ts";
import type { CheckedFault } from "../../../packages/simulator/src/scenario/faults.ts";
import {
  type CheckedNetwork,
  completeNetwork,
} from "../../../packages/simulator/src/scenario/network.ts";
import { validateScenario } from "../../../packages/simulator/src/scenario/scenario.ts";

type LimitNumbers = Pick<CompiledLimit, "limit" | "windowUs"> & { readonly algorithm: string };

/** Gossip rounds until an update has reached all nodes, for up to 200 nodes. */
const ROUNDS = 5;

const ROUNDING_TOLERANCE = 1e-3;

/** From this loss rate on, any node can be as good as cut off. */
const MAX_LOSS = 0.5;

/** A peer is unreachable after a silence of this many rounds, or of `MIN_SILENCE_US`. */
const SILENT_ROUNDS = 8;
const MIN_SILENCE_US = 1_000_000;

/** Returns a sentence for each limit that a configuration exceeded by more than usual. */
export function unusualExcesses(
  options: Scenario,
  name: string,
  verdicts: readonly CheckResult[],
): string[] {
  const excesses = verdicts.flatMap((verdict) => verdict.excesses ?? []);
  if (excesses.length === 0) return [];
  const result = validateScenario(options);
  if (!("checked" in result)) return [];

  const { checked: scenario } = result;
  const configuration = scenario.configurations.find((candidate) => candidate.name === name)!;
  return excesses.flatMap(({ algorithm, limit, windowMs, units }) => {
    const numbers = { algorithm, limit, windowUs: 1_000 * windowMs };
    const usual = gossipAllowance({ scenario, configuration, startUs: 0 }, numbers);
    return units > usual + ROUNDING_TOLERANCE
      ? `${name}: ${units} units over a limit of ${limit}, usually ${usual} at most`
      : [];
  });
}

/** Returns the units by which all nodes together may exceed a limit at any time. */
function gossipAllowance(setup: RunSetup, limit: LimitNumbers): number {
  const { scenario, configuration } = setup;
  const detectedUs = Math.max(SILENT_ROUNDS * roundUs(setup), MIN_SILENCE_US);
  const spreadUs = spreadTimeUs(setup);
  const usableAlone = (spanUs: number) => limit.limit + refilled(limit, spanUs);

  // During a fault, and until updates have spread after it, some nodes may apply the whole limit alone.
  const duringFaults = scenario.faults.reduce((sum, fault) => {
    const lastsUs = Math.min(fault.untilUs, scenario.durationUs) - fault.atUs;
    // With "share", the sides of a partition divide the limit once they have detected it.
    const isDivided = fault.fault === "partition" && configuration.policy.partition === "share";
    const aloneUs = isDivided ? Math.min(lastsUs, detectedUs) : lastsUs;
    return sum + soloNodes(fault, setup) * usableAlone(aloneUs + spreadUs);
  }, 0);

  const fromClockSkew = isBucket(limit) ? 0 : shiftedWindows(setup, limit) * limit.limit;
  const largestCost = Math.max(...scenario.traffic.map(largestCostOf));
  const fromRounding = scenario.nodes * largestCost;

  // If a window ends before updates have spread, each node applies the whole limit alone.
  const isTooShort = !isBucket(limit) && spreadUs >= limit.windowUs;
  const beforeSpread = isTooShort
    ? (scenario.nodes - 1) * limit.limit
    : excessBeforeSpread(limit, spreadUs);

  // Credit lets nodes exceed the limit on purpose: once at the start, and again as the limit returns units.
  const { maxOvershoot, minCredit } = configuration.policy;
  const credit = Math.max(maxOvershoot * limit.limit, minCredit * scenario.nodes);
  const renewedCredit =
    maxOvershoot * (isBucket(limit) ? refilled(limit, scenario.durationUs) : limit.limit);

  return beforeSpread + duringFaults + fromClockSkew + fromRounding + credit + renewedCredit;
}

/**
 * Returns the number of additional windows that can overlap with one, because each node's windows follow its own clock.
 * If clocks differ a little, this is the next window; if they differ a lot, one window of each other node.
 */
function shiftedWindows({ scenario }: RunSetup, { windowUs }: LimitNumbers): number {
  // Two clocks can be off in opposite directions.
  const apartUs = 2 * 1_000 * scenario.clockSkewMs;
  if (apartUs === 0) return 0;
  return apartUs < windowUs / 4 ? 1 : Math.max(scenario.nodes - 1, 1);
}

/** Returns the longest time until a count has reached all connected nodes. */
function spreadTimeUs({ scenario, configuration }: RunSetup): number {
  const { intervalMs, regionIntervalMs } = configuration.gossip!;
  const hasRegions = new Set(scenario.regions).size > 1;
  const networks = scenario.faults.map(({ network }) => completeNetwork(scenario.network, network));
  const travelMs = [scenario.network, ...networks].map((network) => slowestMs(network, hasRegions));
  const roundMs = hasRegions ? intervalMs + regionIntervalMs : intervalMs;
  return 1_000 * (ROUNDS * roundMs + 3 * Math.max(...travelMs));
}

/** Returns a travel time that hardly any message exceeds. */
function slowestMs(network: CheckedNetwork, hasRegions: boolean): number {
  const { reordering, reorderingMs, betweenRegions } = network;
  const slowTravelMs = (link: { readonly latencyMs: number; readonly jitterMs: number }) => {
    return link.latencyMs + 10 * link.jitterMs;
  };
  const link = hasRegions
    ? Math.max(slowTravelMs(network), slowTravelMs(betweenRegions))
    : slowTravelMs(network);
  return link + (reordering > 0 ? reorderingMs : 0);
}

/** Returns the number of nodes, or groups of nodes, that decide alone because of a fault. */
function soloNodes(fault: CheckedFault, { scenario }: RunSetup): number {
  switch (fault.fault) {
    case "partition":
      return (fault.sides?.length ?? 1) - 1;
    case "crash":
    case "pause":
    case "restart":
    case "clock-step":
      return fault.nodes.length;
    case "network": {
      const { loss, betweenRegions } = completeNetwork(scenario.network, fault.network);
      return Math.max(loss, betweenRegions.loss) >= MAX_LOSS ? scenario.nodes - 1 : 0;
    }
    default:
      return 0;
  }
}

/**
 * Returns the units that nodes may allow beyond the limit before updates have spread: half a bucket and its refill, or
 * the limit of a whole window.
 */
function excessBeforeSpread(limit: LimitNumbers, spreadUs: number): number {
  return isBucket(limit) ? limit.limit / 2 + refilled(limit, spreadUs) : limit.limit;
}

/** Returns the units that a bucket refills in `spanUs`; 0 for windows. */
function refilled(limit: LimitNumbers, spanUs: number): number {
  return isBucket(limit) ? (limit.limit * spanUs) / limit.windowUs : 0;
}

function isBucket({ algorithm }: LimitNumbers): boolean {
  return algorithm === "token-bucket";
}

function largestCostOf({ cost, replay }: RunSetup["scenario"]["traffic"][number]): number {
  const costs = replay?.costs ?? (typeof cost === "number" ? [cost] : Object.values(cost));
  return Array.from(costs).reduce((max, units) => Math.max(max, units), 1);
}

// Draws a scenario of the simulator from a seed. Most are short, with many faults and every coordination side by side.
//
// A scenario has nodes, traffic and faults, and configurations: policies that each get the same traffic. The last digit
// of the seed chooses its kind. A value that a list repeats is drawn more often. Recorded seeds depend on the order of
// all draws.

import {
  calendarWindow,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import {
  type ConfigurationOptions,
  type FaultOptions,
  type Scenario,
  type ScenarioNodesOptions,
  type TrafficOptions,
  validateScenario,
} from "tidegate-simulator";
import { nameTwins } from "tidegate-test-support/name-twins";
import {
  chance,
  createSeededRandom,
  ratioBetween,
  type SeededRandom,
} from "tidegate-test-support/seeded-random";
import { numbersOf } from "../../../packages/tidegate/test/support/numbers-of.ts";
import { drawCallers, drawSmallLimits } from "./draw-callers.ts";
import { drawChurn } from "./draw-churn.ts";
import { drawCredit } from "./draw-credit.ts";
import { drawFault, drawNetwork } from "./draw-fault.ts";
import { withFeatures } from "./draw-features.ts";

/** Most requests of a stream in a second, so that a scenario stays quick. */
const MAX_RATE = 800;

/**
 * Draws a scenario. Four of ten are for `hybrid` alone, one has `churn`, two have the features of requests, and one has
 * callers within their limit.
 */
export function drawScenario(seed: number): Scenario {
  const random = createSeededRandom(seed);
  const scenario = drawByKind(seed, random);
  const { gossip } = scenario.configurations;
  if (gossip === undefined || chance(random) < 0.5) return scenario;

  // Half of the scenarios with gossip run it a second time, with credit.
  const credit = {
    ...gossip,
    maxOvershoot: random.pick([0.1, 0.25, 1]),
    minCredit: random.pick([0, 0, 5]),
  };
  return {
    ...scenario,
    configurations: { ...scenario.configurations, "gossip with credit": credit },
  };
}

function drawByKind(seed: number, random: SeededRandom): Scenario {
  const lastDigit = seed % 10;
  if (lastDigit === 7) return drawChurn(seed, random);
  if (lastDigit === 3) return drawWithinLimit(seed, random);
  // The digits 0, 1, 5 and 6.
  if (seed % 5 < 2) return drawCredit(seed, random);
  if (chance(random) < 0.1) return drawSteady(seed, random);

  const scenario = drawAny(seed, random);
  const hasFeatures = seed % 5 === 4;
  return hasFeatures ? withFeatures(scenario, random) : scenario;
}

/** A few users above their limit on all nodes alike, and at most one partition, with time to heal. */
function drawSteady(seed: number, random: SeededRandom): Scenario {
  const count = random.between(2, 5);
  const units = random.between(50, 200);
  // All keys together allow at least 750 to 1,000 units a second.
  const fewestKeys = Math.ceil(random.between(750, 1_000) / units);
  const limits = [tokenBucket({ capacity: units, refill: `${units}/s` })];
  const half = Math.ceil(count / 2);
  const nodes = Array.from({ length: count }, (_, node) => node + 1);
  const sides = [nodes.slice(0, half), nodes.slice(half)];
  const hasPartition = chance(random) < 0.5;
  // Convergence is judged within 2 %. With the fewest keys, chance alone has a standard deviation of 0.7 %.
  const keys = hasPartition ? 2 * fewestKeys : fewestKeys;
  const configurations = drawConfigurations(random, limits, { count });
  const { gossip } = configurations;

  return {
    name: `seed ${seed}: a steady load on ${units} units a second`,
    seed,
    duration: hasPartition ? "11s" : "9s",
    nodes: { count },
    traffic: [{ rate: keys * units * ratioBetween(random, 2, 3), keys: { count: keys } }],
    configurations: { ...configurations, gossip: { ...gossip!, gossip: { interval: "100ms" } } },
    faults: hasPartition ? [{ fault: "partition", at: "2s", for: "2s", sides }] : [],
  };
}

/** Callers near their limit but mostly within it. Half of these scenarios have an outage of the store. */
function drawWithinLimit(seed: number, random: SeededRandom): Scenario {
  const nodes = { count: random.pick([2, 3, 5, 5, 12]) };
  const limits = drawSmallLimits(random);
  const { limit, rule } = numbersOf(limits[0]!);
  const fault = random.pick(["store-refuses", "store-hangs"] as const);
  return {
    name: `seed ${seed}: callers within ${limit} of ${rule}`,
    seed,
    duration: "6s",
    nodes,
    traffic: drawCallers(random, limits[0]!),
    configurations: drawConfigurations(random, limits, nodes),
    faults: chance(random) < 0.5 ? [{ fault, at: random.between(3_000, 4_000), for: "2s" }] : [],
  };
}

/** Any nodes, limits and traffic. Three of four such scenarios have up to five faults. */
function drawAny(seed: number, random: SeededRandom): Scenario {
  const seconds = random.between(2, 6);
  const nodes = drawNodes(random);
  const count = nodeCount(nodes);
  const isCalm = chance(random) < 0.25;
  const limits = nameTwins(drawLimits(random));
  const rules = limits.map(numbersOf).map(({ limit, rule }) => `${limit} of ${rule}`);
  const scenario: Scenario = {
    name: `seed ${seed}: ${rules.join(" and ")}`,
    seed,
    duration: `${seconds}s`,
    nodes,
    network: drawNetwork(random, isCalm),
    traffic: Array.from({ length: random.pick([1, 1, 2]) }, () => {
      return drawTraffic(random, limits, seconds, count);
    }),
    configurations: drawConfigurations(random, limits, nodes),
  };
  if (isCalm) return scenario;

  const faults: FaultOptions[] = [];
  const wanted = random.between(1, 5);
  for (let turn = 0; turn < wanted; turn += 1) {
    const fault = drawFault(random, seconds, count);
    // Faults of one kind must not overlap.
    const isValid = "checked" in validateScenario({ ...scenario, faults: [...faults, fault] });
    if (isValid) faults.push(fault);
  }
  return { ...scenario, faults };
}

function drawNodes(random: SeededRandom): ScenarioNodesOptions {
  const clockSkewMs = random.pick([0, 0, 5, 3_600_000]);
  if (chance(random) < 0.2) {
    return { regions: { eu: random.between(1, 3), us: random.between(1, 3) }, clockSkewMs };
  }
  return { count: random.pick([1, 2, 3, 4, 5, 8]), clockSkewMs };
}

function nodeCount({ count, regions = {} }: ScenarioNodesOptions): number {
  return count ?? Object.values(regions).reduce((sum, nodes) => sum + nodes, 0);
}

function drawLimits(random: SeededRandom): Limit[] {
  const units = () => Math.ceil(ratioBetween(random, 1, 300));
  const window = () => random.pick(["200ms", "1s", "3s", "1m"]);
  const bucket = () => tokenBucket({ capacity: units(), refill: `${units()}/s` });
  const draws: readonly (() => Limit)[] = [
    bucket,
    bucket,
    bucket,
    () => fixedWindow({ limit: units(), window: window() }),
    () => slidingWindow({ limit: units(), window: window() }),
    () => calendarWindow({ limit: units(), per: "day" }),
    () => slidingLog({ limit: units(), window: window() }),
    () => leakyBucket({ rate: `${units()}/s`, queue: units() }),
  ];
  const first = random.pick(draws)();
  return chance(random) < 0.2 ? [first, random.pick(draws)()] : [first];
}

/** Returns every coordination that the limits support. Gossip cannot count logs and queues. */
function drawConfigurations(
  random: SeededRandom,
  limits: readonly Limit[],
  nodes: ScenarioNodesOptions,
): Record<string, ConfigurationOptions> {
  const regions = Object.keys(nodes.regions ?? {});
  const isSplitByRegion = regions.length > 0 && chance(random) < 0.3;
  const weights = isSplitByRegion ? { regions: drawRegionWeights(random, regions) } : {};
  const store = {
    limits,
    ...weights,
    onStoreFailure: random.pick(["allow", "deny", "local", "share"] as const),
    timeout: random.pick([5, 50, 500]),
  } as const;

  const all: Record<string, ConfigurationOptions> = {
    local: { limits, coordination: "local" },
    central: { ...store, coordination: "central" },
    hybrid: {
      ...store,
      coordination: "hybrid",
      maxOvershoot: random.pick([0.1, 0.25, 0.25, 1]),
    },
  };
  const gossip = {
    limits,
    coordination: "gossip",
    partition: random.pick(["full", "full", "share"] as const),
    ...weights,
    gossip: {
      interval: random.pick(["50ms", "100ms", "300ms", "1s"]),
      fanout: random.between(1, 3),
      maxMessageBytes: random.pick([1_024, 262_144]),
    },
  } as const;

  const isRejected = (configuration: ConfigurationOptions) => {
    return "problems" in validateScenario({ ...PROBE, nodes, configurations: { configuration } });
  };
  return Object.fromEntries(
    Object.entries({ ...all, gossip }).filter(([, configuration]) => !isRejected(configuration)),
  );
}

/** A scenario that is valid except, perhaps, for its configurations. */
const PROBE: Omit<Scenario, "configurations" | "nodes"> = {
  name: "probe",
  duration: "1s",
  traffic: [{ rate: 1, keys: ["a"] }],
};

function drawRegionWeights(
  random: SeededRandom,
  regions: readonly string[],
): Record<string, number> {
  return Object.fromEntries(regions.map((region) => [region, random.between(1, 3)]));
}

/** Draws one stream of requests, at 0.3 to 20 times the rate that the tightest limit allows. */
function drawTraffic(
  random: SeededRandom,
  limits: readonly Limit[],
  seconds: number,
  nodes: number,
): TrafficOptions {
  const count = random.pick([1, 1, 2, 5]);
  const allowedPerSecond = Math.min(
    ...limits.map(numbersOf).map(({ limit, windowUs }) => (limit * 1e6) / windowUs),
  );
  const wantedRate = allowedPerSecond * ratioBetween(random, 0.3, 20) * count;
  const from = random.between(0, seconds - 1);
  const spread = random.pick(["random", "random", "round-robin", "by-key"] as const);

  return {
    rate: Math.min(Math.max(wantedRate, 5), MAX_RATE),
    arrivals: random.pick(["poisson", "constant"]),
    ...(chance(random) < 0.3
      ? { burst: { every: random.pick(["300ms", "2s"]), requests: random.between(1, 100) } }
      : {}),
    keys: { count, distribution: random.pick(["even", "zipf"]) },
    spread,
    ...(spread === "random" && chance(random) < 0.2 ? { weights: skewedWeights(nodes) } : {}),
    cost: random.pick([1, 1, 1, 3]),
    ...(chance(random) < 0.2 ? { from: from === 0 ? 0 : `${from}s` } : {}),
  };
}

function skewedWeights(nodes: number): number[] {
  return Array.from({ length: nodes }, (_, node) => (node === 0 ? 10 : 1));
}

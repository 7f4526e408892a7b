// Draws random scenarios of the simulator for the coordination "hybrid" alone, in which nodes allow requests on credit:
// without asking the store first. There are three kinds. With turnover, nodes keep leaving and joining under a slow
// limit. A faulty scenario has a bad network and faults of any kind. The others have at most restarts and reloads.

import {
  calendarWindow,
  fixedWindow,
  type Limit,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import {
  type FaultOptions,
  type NetworkOptions,
  type Scenario,
  type TrafficOptions,
  validateScenario,
} from "tidegate-simulator";
import { nameTwins } from "tidegate-test-support/name-twins";
import { chance, ratioBetween, type SeededRandom } from "tidegate-test-support/seeded-random";
import { numbersOf } from "../../../packages/tidegate/test/support/numbers-of.ts";
import { drawFault } from "./draw-fault.ts";

/** Nodes give credit once they have discovered each other. Until then they get hardly any requests. */
const QUIET_S = 6;

/** Draws a scenario. Recorded seeds depend on the order of all draws in this file. */
export function drawCredit(seed: number, random: SeededRandom): Scenario {
  // In a quarter of the scenarios, nodes keep leaving and joining under a slow limit.
  const hasTurnover = chance(random) < 0.25;
  const isFaulty = !hasTurnover && chance(random) < 0.5;
  const nodes = random.pick(hasTurnover ? [2, 3, 5] : [1, 2, 3, 5, 8, 12]);
  const keys = random.pick(hasTurnover ? [10, 30] : [1, 1, 2, 5]);
  const limits = hasTurnover ? [drawSlowLimit(random)] : nameTwins(drawLimits(random));
  // A restarted node needs time to discover the others again.
  const seconds = QUIET_S + random.pick(hasTurnover ? [50, 90] : [2, 5, 10]);

  const hybrid = {
    limits,
    coordination: "hybrid",
    timeout: random.pick([5, 50, 50, 500]),
    onStoreFailure: random.pick(["allow", "deny", "local", "share"]),
    maxOvershoot: random.pick(hasTurnover ? [0.5, 1] : [0.05, 0.25, 0.5, 1]),
    minCredit: random.pick([0, 0, 5, 20]),
  } satisfies PolicyOptions;

  const perSecond = Math.min(
    ...limits.map(numbersOf).map(({ limit, windowUs }) => (limit * 1e6) / windowUs),
  );
  // The load is a multiple of what the tightest limit allows, within bounds in requests a second for each key.
  const load = hasTurnover
    ? { minRatio: 2, maxRatio: 6, minRate: 0.1, maxRate: 50 }
    : { minRatio: 0.3, maxRatio: 30, minRate: 20, maxRate: 3_000 };
  const wantedRate = perSecond * ratioBetween(random, load.minRatio, load.maxRatio);
  const rate = keys * Math.min(Math.max(wantedRate, load.minRate), load.maxRate);

  const rules = limits.map(numbersOf).map(({ limit, rule }) => `${limit} of ${rule}`);
  const scenario: Scenario = {
    name: `seed ${seed}: ${rules.join(" and ")}`,
    seed,
    duration: `${seconds}s`,
    nodes: { count: nodes, clockSkewMs: 3_600_000 },
    network: drawNetwork(random, isFaulty),
    traffic: [
      // A trickle from the start, while the nodes discover each other.
      { rate: 0.5, keys: { count: keys } },
      ...drawTraffic(random, { rate, keys, nodes, seconds, hasTurnover }),
    ],
    configurations: { hybrid },
  };
  return {
    ...scenario,
    faults: drawFaults(random, scenario, { nodes, seconds, hasTurnover, isFaulty }),
  };
}

/** Draws each kind of fault at a rate of its own. */
function drawFaults(
  random: SeededRandom,
  scenario: Scenario,
  shape: {
    readonly nodes: number;
    readonly seconds: number;
    readonly hasTurnover: boolean;
    readonly isFaulty: boolean;
  },
): FaultOptions[] {
  const { nodes, seconds, hasTurnover, isFaulty } = shape;
  const faults: FaultOptions[] = [];
  const addFaults = (perSecond: number, draw: () => FaultOptions) => {
    for (let turn = 0; turn < perSecond * seconds; turn += 1) {
      const fault = draw();
      // Two faults of one kind must not overlap, which needs no check if they happen at an instant.
      const isInstant = !("for" in fault);
      if (isInstant || "checked" in validateScenario({ ...scenario, faults: [...faults, fault] })) {
        faults.push(fault);
      }
    }
  };
  const anyNode = () => ({
    at: random.below(seconds * 1_000),
    nodes: [random.between(1, nodes)],
  });

  // Nodes receive the number of nodes late.
  const delaysPerSecond = hasTurnover ? random.pick([0, 0.1]) : 0;
  addFaults(delaysPerSecond, () => ({
    fault: "network",
    at: random.below(seconds * 1_000),
    for: 500,
    latencyMs: random.between(100, 3_000),
  }));

  const crashesPerSecond = hasTurnover ? random.pick([0, 0.1, 0.3]) : 0;
  addFaults(crashesPerSecond, () => ({
    fault: "crash",
    for: 1,
    ...anyNode(),
  }));

  const anyFaultsPerSecond = isFaulty ? random.pick([0.2, 1, 3]) : 0;
  addFaults(anyFaultsPerSecond, () => drawFault(random, seconds, nodes));

  const restartsPerSecond = hasTurnover || chance(random) < 0.3 ? random.pick([0.1, 0.3]) : 0;
  addFaults(restartsPerSecond, () => ({ fault: "restart", ...anyNode() }));

  const reloadsPerSecond = random.pick([0, 0, 0, 0.1, hasTurnover ? 1 : 10]);
  addFaults(reloadsPerSecond, () => ({ fault: "reload", ...anyNode() }));
  return faults;
}

/** A few units in a long time, so that a share outlasts the node that has used it. */
function drawSlowLimit(random: SeededRandom): Limit {
  const limit = random.between(15, 40);
  return tokenBucket({ capacity: limit, refill: `${limit}/${random.pick(["m", "2m"])}` });
}

function drawLimits(random: SeededRandom): Limit[] {
  const units = () => Math.ceil(ratioBetween(random, 1, 3_000));
  const window = () => random.pick(["100ms", "300ms", "1s", "3s", "1m"]);
  const bucket = () => {
    return tokenBucket({ capacity: units(), refill: `${units()}/${random.pick(["s", "s", "m"])}` });
  };
  const draws: (() => Limit)[] = [
    bucket,
    bucket,
    () => fixedWindow({ limit: units(), window: window() }),
    () => slidingWindow({ limit: units(), window: window() }),
    () => calendarWindow({ limit: units(), per: "day" }),
  ];
  const first = random.pick(draws)();
  return chance(random) < 0.2 ? [first, random.pick(draws)()] : [first];
}

function drawNetwork(random: SeededRandom, isFaulty: boolean): NetworkOptions {
  const latencyMs = ratioBetween(random, 0.05, 3);
  if (!isFaulty) return { latencyMs, jitterMs: latencyMs / 10 };
  const jitterMs = latencyMs * ratioBetween(random, 0.1, 10);
  return { latencyMs, jitterMs, loss: random.pick([0, 0, 0.01, 0.1]) };
}

/** Draws a load that comes and goes: up to four streams, each with a time and a cost of its own. */
function drawTraffic(
  random: SeededRandom,
  load: {
    readonly rate: number;
    readonly keys: number;
    readonly nodes: number;
    readonly seconds: number;
    readonly hasTurnover: boolean;
  },
): TrafficOptions[] {
  const { rate, nodes, seconds, hasTurnover } = load;
  const distribution = random.pick(["even", "zipf"] as const);
  // If the load is skewed, the first node gets about nine tenths of it.
  const weights = Array.from({ length: nodes }, (_, node) => (node === 0 ? 9 * nodes : 1));
  const isSkewed = nodes > 1 && chance(random) < 0.3;
  const costs = random.pick(hasTurnover ? [[1], [2], [5]] : [[1], [1], [1, 2, 5], [1, 3, 10, 40]]);
  return costs.map((cost, index) => {
    // The first stream lasts to the end. The others begin in the first nine tenths of the time.
    const startMs = index === 0 ? 0 : random.below((seconds - QUIET_S) * 900);
    const restMs = (seconds - QUIET_S) * 1_000 - startMs;
    return {
      rate: Math.max(rate / costs.length, 0.001),
      keys: { count: load.keys, distribution },
      cost,
      ...(isSkewed ? { weights } : {}),
      from: 1_000 * QUIET_S + startMs,
      until: 1_000 * QUIET_S + startMs + (index === 0 ? restMs : random.between(100, restMs)),
    };
  });
}

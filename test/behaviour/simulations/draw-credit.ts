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
const SLOW_NETWORK_MS = 500;
/** A crashed node is replaced at once. */
const CRASH_MS = 1;
/** Under a skewed load, the first node has this weight for each node, and the others 1. */
const SKEW = 9;

interface Kind {
  readonly name: "turnover" | "faulty" | "calm";
  /** The values to pick from. One that is listed twice is picked twice as often. */
  readonly nodes: readonly number[];
  readonly keys: readonly number[];
  readonly busySeconds: readonly number[];
  readonly maxOvershoot: readonly number[];
  readonly costsOfStreams: readonly (readonly number[])[];
  readonly reloadsPerSecond: readonly number[];
  /** A multiple of what the tightest limit allows, within bounds in requests a second for each key. */
  readonly load: Record<"minRatio" | "maxRatio" | "minRate" | "maxRate", number>;
  drawLimits(random: SeededRandom): readonly Limit[];
}

const TURNOVER: Kind = {
  name: "turnover",
  nodes: [2, 3, 5],
  keys: [10, 30],
  // A restarted node needs time to discover the others again.
  busySeconds: [50, 90],
  maxOvershoot: [0.5, 1],
  costsOfStreams: [[1], [2], [5]],
  reloadsPerSecond: [0, 0, 0, 0.1, 1],
  load: { minRatio: 2, maxRatio: 6, minRate: 0.1, maxRate: 50 },
  drawLimits: (random) => [drawSlowLimit(random)],
};
const CALM: Kind = {
  name: "calm",
  nodes: [1, 2, 3, 5, 8, 12],
  keys: [1, 1, 2, 5],
  busySeconds: [2, 5, 10],
  maxOvershoot: [0.05, 0.25, 0.5, 1],
  costsOfStreams: [[1], [1], [1, 2, 5], [1, 3, 10, 40]],
  reloadsPerSecond: [0, 0, 0, 0.1, 10],
  load: { minRatio: 0.3, maxRatio: 30, minRate: 20, maxRate: 3_000 },
  drawLimits: (random) => nameTwins(drawLimits(random)),
};
const FAULTY: Kind = { ...CALM, name: "faulty" };

/** What has been drawn first, and the other draws depend on. */
interface Shape {
  readonly kind: Kind;
  readonly nodes: number;
  readonly keys: number;
  readonly seconds: number;
}

function drawKind(random: SeededRandom): Kind {
  if (chance(random) < 0.25) return TURNOVER;
  return chance(random) < 0.5 ? FAULTY : CALM;
}

/** Draws a scenario. Recorded seeds depend on the order of all draws in this file. */
export function drawCredit(seed: number, random: SeededRandom): Scenario {
  const kind = drawKind(random);
  const nodes = random.pick(kind.nodes);
  const keys = random.pick(kind.keys);
  const limits = kind.drawLimits(random);
  const seconds = QUIET_S + random.pick(kind.busySeconds);
  const shape = { kind, nodes, keys, seconds };

  const hybrid = {
    limits,
    coordination: "hybrid",
    timeout: random.pick([5, 50, 50, 500]),
    onStoreFailure: random.pick(["allow", "deny", "local", "share"]),
    maxOvershoot: random.pick(kind.maxOvershoot),
    minCredit: random.pick([0, 0, 5, 20]),
  } satisfies PolicyOptions;

  const perSecond = Math.min(
    ...limits.map(numbersOf).map(({ limit, windowUs }) => (limit * 1e6) / windowUs),
  );
  const { load } = kind;
  const wantedRate = perSecond * ratioBetween(random, load.minRatio, load.maxRatio);
  const rate = keys * Math.min(Math.max(wantedRate, load.minRate), load.maxRate);

  const rules = limits.map(numbersOf).map(({ limit, rule }) => `${limit} of ${rule}`);
  const scenario: Scenario = {
    name: `seed ${seed}: ${rules.join(" and ")}`,
    seed,
    duration: `${seconds}s`,
    nodes: { count: nodes, clockSkewMs: 3_600_000 },
    network: drawNetwork(random, kind),
    traffic: [
      // A trickle from the start, while the nodes discover each other.
      { rate: 0.5, keys: { count: keys } },
      ...drawTraffic(random, shape, rate),
    ],
    configurations: { hybrid },
  };
  return { ...scenario, faults: drawFaults(random, scenario, shape) };
}

/** Draws each kind of fault at a rate of its own. */
function drawFaults(random: SeededRandom, scenario: Scenario, shape: Shape): FaultOptions[] {
  const { kind, nodes, seconds } = shape;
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

  if (kind.name === "turnover") {
    // Nodes learn from the store how many they are. Slow replies let them act on an old number.
    addFaults(random.pick([0, 0.1]), () => ({
      fault: "network",
      at: random.below(seconds * 1_000),
      for: SLOW_NETWORK_MS,
      latencyMs: random.between(100, 3_000),
    }));
    addFaults(random.pick([0, 0.1, 0.3]), () => ({ fault: "crash", for: CRASH_MS, ...anyNode() }));
  }
  if (kind.name === "faulty") {
    addFaults(random.pick([0.2, 1, 3]), () => drawFault(random, seconds, nodes));
  }
  if (kind.name === "turnover" || chance(random) < 0.3) {
    addFaults(random.pick([0.1, 0.3]), () => ({ fault: "restart", ...anyNode() }));
  }
  addFaults(random.pick(kind.reloadsPerSecond), () => ({ fault: "reload", ...anyNode() }));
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

function drawNetwork(random: SeededRandom, kind: Kind): NetworkOptions {
  const latencyMs = ratioBetween(random, 0.05, 3);
  if (kind.name !== "faulty") return { latencyMs, jitterMs: latencyMs / 10 };
  const jitterMs = latencyMs * ratioBetween(random, 0.1, 10);
  return { latencyMs, jitterMs, loss: random.pick([0, 0, 0.01, 0.1]) };
}

/** Draws a load that comes and goes: up to four streams, each with a time and a cost of its own. */
function drawTraffic(random: SeededRandom, shape: Shape, rate: number): TrafficOptions[] {
  const { kind, nodes, keys, seconds } = shape;
  const distribution = random.pick(["even", "zipf"] as const);
  const weights = Array.from({ length: nodes }, (_, node) => (node === 0 ? SKEW * nodes : 1));
  const isSkewed = nodes > 1 && chance(random) < 0.3;
  const costs = random.pick(kind.costsOfStreams);
  const wholeTime = { from: 1_000 * QUIET_S, until: 1_000 * seconds };

  return costs.map((cost, index) => ({
    rate: Math.max(rate / costs.length, 0.001),
    keys: { count: keys, distribution },
    cost,
    ...(isSkewed ? { weights } : {}),
    ...(index === 0 ? wholeTime : drawTimeWithin(random, wholeTime)),
  }));
}

/** Draws a time that begins in the first nine tenths of another, and lasts at least 100 ms. */
function drawTimeWithin(random: SeededRandom, whole: { from: number; until: number }) {
  const from = whole.from + random.below(((whole.until - whole.from) * 9) / 10);
  return { from, until: from + random.between(100, whole.until - from) };
}

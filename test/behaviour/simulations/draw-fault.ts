// Draws the network and the faults of a random scenario for the simulator. Times are in milliseconds, and nodes are
// numbered from 1. A value that a list repeats is drawn more often. Recorded seeds depend on the order of all draws.

import type { FaultOptions, NetworkOptions } from "tidegate-simulator";
import { chance, ratioBetween, type SeededRandom } from "tidegate-test-support/seeded-random";

/** Draws a network, which loses nothing if it is calm. */
export function drawNetwork(random: SeededRandom, isCalm: boolean): NetworkOptions {
  const drawProbability = () => (isCalm ? 0 : random.pick([0, 0, 0.01, 0.1]));
  return {
    latencyMs: ratioBetween(random, 0.05, 5),
    jitterMs: random.pick([0, 0.1, 1]),
    loss: drawProbability(),
    duplication: drawProbability(),
    reordering: drawProbability(),
  };
}

/** Draws one fault of any kind. */
export function drawFault(random: SeededRandom, seconds: number, nodes: number): FaultOptions {
  const time = {
    at: Math.ceil(chance(random) * (seconds * 1_000 - 1)),
    for: Math.ceil(ratioBetween(random, 10, 2_000)),
  };
  const allNodes = Array.from({ length: nodes }, (_, node) => node + 1);
  const picked = allNodes.filter(() => chance(random) < 0.4);
  const affected = picked.length === 0 ? [random.between(1, nodes)] : picked;
  const forgets = chance(random) < 0.3;

  const draws: readonly (() => FaultOptions)[] = [
    // Outages of the store, after which it may have forgotten everything
    () => ({ ...time, fault: "store-refuses", forgets }),
    () => ({ ...time, fault: "store-hangs", forgets }),
    () => ({ ...time, fault: "store-freezes", forgets }),
    // Outages in which it loses its latest writes
    () => ({ ...time, fault: "store-refuses", loses: Math.ceil(ratioBetween(random, 1, 3_000)) }),
    () => ({ ...time, fault: "store-hangs", loses: Math.ceil(ratioBetween(random, 1, 3_000)) }),
    // Faults of nodes
    () => ({ ...time, fault: "crash", nodes: affected }),
    () => ({ ...time, fault: "pause", nodes: affected }),
    () => ({ fault: random.pick(["restart", "reload"]), at: time.at, nodes: affected }),
    // Faults of the network
    () => {
      const lost = random.pick(["both", "questions", "answers"] as const);
      return { ...time, fault: "partition", nodes: affected, lost };
    },
    () => drawSplit(random, time, nodes),
    () => ({ ...time, fault: "network", ...drawLossyNetwork(random) }),
    // A clock that jumps
    () => {
      const stepMs = random.pick([-3_600_000, -500, 20, 3_600_000]);
      return { fault: "clock-step", at: time.at, nodes: affected, stepMs };
    },
  ];
  return random.pick(draws)();
}

/** A partition into two or three sides, of which some nodes may be on none. */
function drawSplit(
  random: SeededRandom,
  time: { readonly at: number; readonly for: number },
  nodes: number,
): FaultOptions {
  const sides: number[][] = [[], [], []];
  for (let node = 1; node <= nodes; node += 1) {
    const side = random.pick([0, 0, 1, 1, 2, undefined]);
    if (side !== undefined) sides[side]!.push(node);
  }

  const lost = random.pick(["both", "both", "forward", "back"] as const);
  const nonEmptySides = sides.filter((side) => side.length > 0);
  return {
    ...time,
    fault: "partition",
    sides: nonEmptySides,
    lost,
    ...(chance(random) < 0.5 ? { store: 1 } : {}),
  };
}

function drawLossyNetwork(random: SeededRandom): NetworkOptions {
  const isCalm = false;
  return { ...drawNetwork(random, isCalm), loss: 0.3 };
}

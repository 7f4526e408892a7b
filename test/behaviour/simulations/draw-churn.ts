// Random scenarios for `gossip` alone: nodes count a quota while they stop and crash, with and without their files.

import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import type { Scenario } from "tidegate-simulator";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { drawNetwork } from "./draw-fault.ts";

export function drawChurn(seed: number, random: SeededRandom): Scenario {
  const limit = random.pick([300, 1_000_000]);
  const quota = random.pick([
    calendarWindow({ limit, per: "month" }),
    fixedWindow({ limit, window: "1d" }),
    slidingWindow({ limit, window: "1d" }),
    tokenBucket({ capacity: 1_000, refill: "1/d" }),
  ]);
  const interval = random.pick([300, 1_000, 2_000]);
  const gossip = {
    interval,
    fanout: random.between(1, 3),
    maxMessageBytes: random.pick([1_024, 262_144]),
  };
  return {
    name: `seed ${seed}: a quota through stops and crashes`,
    seed,
    // The longest runs outlast the ten minutes for which nodes list an ended peer.
    duration: 600 * interval,
    churn: "1m",
    nodes: { count: random.between(2, 4) },
    network: drawNetwork(random, false),
    traffic: [
      { rate: 3_000 / interval, keys: { count: random.pick([10, 100]), distribution: "zipf" } },
    ],
    configurations: { gossip: { limits: [quota], coordination: "gossip", gossip } },
  };
}

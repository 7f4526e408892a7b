// Draws a scenario in which callers use a monthly quota while the store keeps failing. The simulator's check "totals"
// then compares the store's counts with the units that were served.

import { calendarWindow, fixedWindow, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import type { FaultOptions, Scenario } from "tidegate-simulator";
import { chance, createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";

const SECONDS = 8;

export function drawOutages(seed: number): Scenario {
  const random = createSeededRandom(seed);
  const nodes = random.between(1, 4);
  const quota = calendarWindow({
    name: "month",
    limit: random.pick([60, 400, 100_000]),
    per: "month",
  });
  const limits = [quota, ...drawShortLimits(random)];
  const hasBackend = chance(random) < 0.5;

  return {
    name: `seed ${seed}: outages under a quota`,
    seed,
    duration: `${SECONDS}s`,
    nodes: { count: nodes, clockSkewMs: random.pick([0, 0, 200]) },
    network: { latencyMs: random.pick([0.25, 2, 35]), loss: random.pick([0, 0, 0.02]) },
    traffic: [
      {
        rate: random.between(20, 150),
        keys: { count: random.between(1, 6) },
        cost: random.between(1, 3),
        ...(hasBackend && { used: random.between(0, 5) }),
      },
    ],
    ...(hasBackend && { backend: { latency: random.pick([5, 400]) } }),
    configurations: {
      local: { coordination: "central", limits, onStoreFailure: "local", timeout: 50 },
      share: { coordination: "central", limits, onStoreFailure: "share", timeout: 50 },
      hybrid: { coordination: "hybrid", limits, onStoreFailure: "local" },
    },
    faults: drawFaults(random, nodes),
  };
}

function drawShortLimits(random: SeededRandom) {
  const limit = random.between(10, 60);
  return random.pick([
    [],
    [tokenBucket({ name: "second", capacity: limit, refill: `${limit}/s` })],
    [fixedWindow({ name: "second", limit, window: "1s" })],
    [slidingWindow({ name: "second", limit, window: "1s" })],
    [slidingLog({ name: "second", limit, window: "1s" })],
  ]);
}

/** Outages follow each other until the traffic ends. Some begin while the nodes still send their backlog. */
function drawFaults(random: SeededRandom, nodes: number): FaultOptions[] {
  const faults: FaultOptions[] = [];
  for (let at = random.between(0, 3_000); at < 1_000 * (SECONDS - 2);) {
    const length = random.between(20, 2_000);
    faults.push(drawOutage(random, nodes, { at, for: length }));
    at += length + random.pick([random.between(50, 600), random.between(600, 4_000)]);
  }
  return faults;
}

function drawOutage(random: SeededRandom, nodes: number, time: { at: number; for: number }) {
  const lost = random.pick(["both", "questions", "answers"] as const);
  return random.pick<FaultOptions>([
    { ...time, fault: "store-refuses" },
    { ...time, fault: "store-hangs" },
    { ...time, fault: "store-freezes" },
    { ...time, fault: "partition", nodes: [random.between(1, nodes)], lost },
  ]);
}

// Random scenarios for `hybrid` alone: the requests of one node end, and another node needs the units of its leases.

import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import type { Scenario } from "tidegate-simulator";
import { ratioBetween, type SeededRandom } from "tidegate-test-support/seeded-random";

export function drawHandover(seed: number, random: SeededRandom): Scenario {
  const limit = random.between(40, 120);
  const window = random.pick(["2s", "3s", "1m"]);
  const limits = {
    bucket: tokenBucket({
      capacity: limit,
      refill: `${Math.ceil(ratioBetween(random, 10, 600))}/m`,
    }),
    fixed: fixedWindow({ limit, window }),
    sliding: slidingWindow({ limit, window }),
    calendar: calendarWindow({ limit, per: "month" }),
  };
  const keys = { count: 5 };
  const until = random.between(200, 1_500);
  const cost = random.pick([1, 1, 3, 10]);
  const units = keys.count * limit;
  return {
    name: `seed ${seed}: ${limit} units move to another node`,
    seed,
    duration: until + 3_000,
    nodes: { count: 2 },
    network: { latencyMs: ratioBetween(random, 0.05, 5) },
    traffic: [
      { rate: (300 * units) / until, keys, weights: [1, 0], until },
      {
        rate: (units * ratioBetween(random, 0.5, 3)) / cost,
        keys,
        cost,
        weights: [0, 1],
        from: until - 100,
      },
      // Other keys make a return wait for its batch.
      { rate: random.pick([1, 400]), keys: { count: 100, prefix: "other:" } },
    ],
    configurations: Object.fromEntries(
      Object.entries(limits).map(([name, one]) => [
        name,
        { limits: [one], coordination: "hybrid" },
      ]),
    ),
  };
}

// Draws callers as real logs have them: they come in bursts, stay on one node, or have large costs.

import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import type { TrafficOptions } from "tidegate-simulator";
import { ratioBetween, type SeededRandom } from "tidegate-test-support/seeded-random";
import { numbersOf } from "../../../packages/tidegate/test/support/numbers-of.ts";

/** Most requests of a caller in a second, so that a scenario stays quick. */
const MAX_RATE = 200;

/** Draws a limit that may have few units, or be used up and free again many times a second. */
export function drawSmallLimits(random: SeededRandom): Limit[] {
  const limit = Math.ceil(ratioBetween(random, 5, 500));
  const window = random.pick([50, 100, 300, 1_000, 5_000]);
  const bucket = tokenBucket({ capacity: limit, refill: `${(limit * 60_000) / window}/m` });
  return [
    random.pick([
      bucket,
      bucket,
      fixedWindow({ limit, window: `${window}ms` }),
      slidingWindow({ limit, window: `${window}ms` }),
    ]),
  ];
}

/** Draws six callers. They start after three seconds, when nodes give credit. */
export function drawCallers(random: SeededRandom, of: Limit): TrafficOptions[] {
  const { limit, windowUs } = numbersOf(of);
  return Array.from({ length: 6 }, (_, index): TrafficOptions => {
    const cost = Math.ceil(random.pick([1, 1, 0.03 * limit, 0.15 * limit, 0.6 * limit]));
    // In each window, a caller asks for 20 to 95 % of the limit.
    const requests = (ratioBetween(random, 0.2, 0.95) * limit) / cost;
    const rate = Math.min((requests * 1e6) / windowUs, MAX_RATE);
    const from = 3_000 + random.below(1_000);
    const every = Math.ceil((random.pick([1_000, 2_000]) * requests) / rate);

    return {
      keys: [`caller:${index + 1}`],
      cost,
      from,
      spread: random.pick(["by-key", "random", "round-robin"]),
      ...random.pick<TrafficOptions>([
        { rate, arrivals: random.pick(["poisson", "constant"]) },
        { burst: { every, requests: Math.ceil(requests) } },
        // A page that loads its parts within 80 ms.
        { rate: requests / 0.08, until: from + 80 },
      ]),
    };
  });
}

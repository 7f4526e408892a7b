// Jobs far below their limit, with a distant Redis. They should not wait for each other's round trips.

import { HERE } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import { BURST_METHOD, measureBurst, measureSteady, STEADY_METHOD } from "./measure.ts";
import { BURST_LIMITS, type Subject, type TidegateLimit } from "./workloads.ts";

const RESERVOIR = "Bottleneck, a reservoir";
const nameOf = (limit: TidegateLimit) => `Tidegate, ${limit}`;
const tidegateUnder = (limit: TidegateLimit): Subject => ({
  library: "Tidegate",
  limit,
  checkout: HERE,
});

export const jobsBenchmark: Benchmark = {
  name: "jobs",
  page: "jobs.md",
  async *run() {
    yield {
      title: "Jobs at a steady pace",
      how: STEADY_METHOD,
      measurements: await measureSteady({
        Tidegate: tidegateUnder("the provider's bucket"),
        Bottleneck: { library: "Bottleneck", limit: "the provider's reservoir" },
      }),
    };

    yield {
      title: "A burst of jobs",
      how: BURST_METHOD,
      measurements: await measureBurst({
        ...Object.fromEntries(BURST_LIMITS.map((limit) => [nameOf(limit), tidegateUnder(limit)])),
        [RESERVOIR]: { library: "Bottleneck", limit: "a reservoir" },
        "Bottleneck, permits": { library: "Bottleneck", limit: "permits" },
      }),
      comparator: RESERVOIR,
    };
  },
};

// Measures the bytes that the library adds to the bundle of an application.

import { HERE } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { APPLICATIONS, BUNDLE_METHOD, COMPRESSED, measureBundle } from "./measure.ts";

export const bundleBenchmark: Benchmark = {
  name: "bundle",
  page: "bundle.md",
  async *run() {
    const measurements: Measurement[] = [];
    for (const [contender, source] of Object.entries(APPLICATIONS)) {
      measurements.push(await measureBundle({ contender, checkout: HERE, source }));
    }
    yield {
      title: "A limiter with one token bucket",
      how: BUNDLE_METHOD,
      valuesTitle: COMPRESSED,
      measurements,
    };
  },
};

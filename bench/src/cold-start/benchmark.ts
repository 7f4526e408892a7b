// Compares the cold start of the packed library with that of other limiters, and measures the size of the Lua script.

import { HERE } from "../against/checkout.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import type { Section } from "../report/section.ts";
import { SETUPS, type Setup, tidegateSource } from "./applications.ts";
import { describeMethod, measureColdStarts, measureScript, SCRIPT_METHOD } from "./measure.ts";

const TIDEGATE = "Tidegate";

export const coldStartBenchmark: Benchmark = {
  name: "cold-start",
  page: "cold-start.md",
  async *run(effort) {
    for (const setup of SETUPS) yield await compareWithPeer(setup, effort);
    yield {
      title: "The Lua script",
      how: SCRIPT_METHOD,
      valuesTitle: "size",
      measurements: [await measureScript({ contender: TIDEGATE, checkout: HERE })],
    };
  },
};

async function compareWithPeer(setup: Setup, effort: Effort): Promise<Section> {
  const { name, peer, peerSource } = setup;
  const subjects = [
    { contender: TIDEGATE, checkout: HERE, source: tidegateSource(setup, HERE) },
    { contender: peer, checkout: HERE, source: peerSource },
  ];
  return {
    title: `A cold start ${name}`,
    how: describeMethod(setup),
    measurements: await measureColdStarts(setup, subjects, effort),
    comparator: peer,
  };
}

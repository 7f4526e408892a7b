// Measures the time from the start of `tidegate serve` to the first 200 of /readyz, beside a Node process that starts
// and ends.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { startTidegate } from "../../../test/support/tidegate-process.ts";
import type { Benchmark } from "../benchmark.ts";
import { barsOf, show } from "../report/figures.ts";
import { ratio } from "../report/section.ts";

const SERVE = "tidegate serve, until it is ready";
const BARE = "node -e 0, until it has ended";
const CONFIGURATION =
  "policies: { api: { limits: [{ algorithm: token-bucket, capacity: 100, refill: 10/s }] } }";

export const startBenchmark: Benchmark = {
  name: "start",
  async *run({ rounds }) {
    const ours: number[] = [];
    const bare: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      const service = await startTidegate(CONFIGURATION, 2);
      ours.push(service.readyMs);
      // Not stop(): a killed process writes no compile cache.
      await service.drain();
      const startedMs = performance.now();
      await once(spawn(process.execPath, ["-e", "0"], { stdio: "ignore" }), "exit");
      bare.push(performance.now() - startedMs);
    }
    yield {
      title: "From start to ready",
      how:
        "The service from its sources, with a configuration file and the memory store. /readyz is polled every 2 ms. " +
        "The first start may have an empty compile cache.",
      measurements: [
        { contender: SERVE, unit: "ms", values: ours },
        { contender: BARE, unit: "ms", values: bare },
      ],
      comparator: BARE,
      goals: [
        { title: "start to ready ÷ `node -e 0`", contender: SERVE, against: BARE, atMost: 5 },
      ],
    };
  },
  answer: ([section]) => [
    {
      question: "How fast does the service start?",
      text: `It takes **${show(ratio(section!, SERVE, BARE), "ratio")}** as long as a Node process that does nothing.`,
      name: "start",
      chart: { title: "Time to start", hint: "less is better", groups: [barsOf(section!)] },
      section: section!,
    },
  ],
};

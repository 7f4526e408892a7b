// Measures the time from the start of `tidegate serve` to the first 200 of /readyz, beside a Node process that starts
// and ends.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import type { Benchmark } from "../benchmark.ts";
import { unpackService } from "../process/packed-service.ts";
import { barsOf, show } from "../report/figures.ts";
import { ratio } from "../report/section.ts";
import { isAllowed, type Verdict, verifyLimiter } from "../verify.ts";

const SERVE = "tidegate serve from its package, until it is ready";
const UNCACHED = "tidegate serve without a compile cache";
const SOURCES = "tidegate serve from its sources";
const BARE = "node -e 0, until it has ended";
const CONFIGURATION =
  "policies: { api: { limits: [{ algorithm: token-bucket, capacity: 100, refill: 10/s }] } }";

async function timeStart(command?: string): Promise<number> {
  const service = await startTidegate(CONFIGURATION, 2, command);
  // Not stop(): a killed process writes no compile cache.
  await service.drain();
  return service.readyMs;
}

async function verifyService(name: string, command?: string): Promise<void> {
  const service = await startTidegate(CONFIGURATION, 2, command);
  const check = async (key: string) => {
    const response = await fetch(`http://127.0.0.1:${service.httpPort}/v1/check`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ policy: "api", key }),
    });
    return isAllowed((await response.json()) as Verdict);
  };
  await verifyLimiter(name, check).finally(service.stop);
}

export const startBenchmark: Benchmark = {
  name: "start",
  async *run({ rounds }) {
    const { command, remove } = await unpackService();
    const times: Record<string, number[]> = {
      [SERVE]: [],
      [UNCACHED]: [],
      [SOURCES]: [],
      [BARE]: [],
    };
    try {
      await verifyService(SERVE, command);
      await verifyService(SOURCES);
      await timeStart(command);
      for (let round = 0; round < rounds; round += 1) {
        times[SERVE]!.push(await timeStart(command));
        process.env.NODE_DISABLE_COMPILE_CACHE = "1";
        times[UNCACHED]!.push(await timeStart(command));
        delete process.env.NODE_DISABLE_COMPILE_CACHE;
        times[SOURCES]!.push(await timeStart());
        const startedMs = performance.now();
        await once(spawn(process.execPath, ["-e", "0"], { stdio: "ignore" }), "exit");
        times[BARE]!.push(performance.now() - startedMs);
      }
    } finally {
      remove();
    }
    yield {
      title: "From start to ready",
      how:
        "The time from starting the service until `/readyz` reports that it is ready. Less is better. The " +
        "service has a configuration file and counts in memory, and we poll it every 2 ms. For comparison, the " +
        "last row is a Node process that does nothing and exits.",
      measurements: Object.entries(times).map(([contender, values]) => ({
        contender,
        unit: "ms",
        values,
      })),
      comparator: BARE,
    };
  },
  answer: ([section]) => [
    {
      question: "How fast does the service start?",
      text:
        `Until it is ready, the service takes **${show(ratio(section!, SERVE, BARE), "ratio")}** as long as a ` +
        "Node process that does nothing. Less is better, and that empty process is the lower bound.",
      name: "start",
      chart: { title: "Time to start", hint: "less is better", groups: [barsOf(section!)] },
      section: section!,
    },
  ],
};

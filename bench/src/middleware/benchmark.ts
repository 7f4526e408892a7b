// Measures the time that a middleware adds to a request, beside the usual limiter of each framework.

import type { Benchmark, Effort } from "../benchmark.ts";
import { interleave, startContender } from "../process/contender.ts";

const CONTENDER = new URL("./contender.ts", import.meta.url);
const PAIRS = [
  ["Express", "tidegate/express", "express-rate-limit"],
  ["Fastify", "tidegate/fastify", "@fastify/rate-limit"],
] as const;

/** Two processes of the same code differ by a tenth, so each contender is started several times. */
const STARTS = 7;

export const middlewareBenchmark: Benchmark = {
  name: "middleware",
  async *run(effort) {
    for (const [framework, ours, theirs] of PAIRS) {
      const starts: number[][][] = [];
      while (starts.length < (effort.quick ? 1 : STARTS))
        starts.push(await measure([ours, theirs], effort));
      yield {
        title: `Middleware, ${framework}: time per request`,
        how:
          "From the call of the middleware until it passes the request on, with the framework's own request and " +
          "response, and without a socket. A fixed window in memory, 1,000 IPv4 clients, no denials. Each has its " +
          "default key and headers: two RateLimit fields in Tidegate, three X-RateLimit fields in the other. " +
          "Tidegate is slower with skip, a list of policies, a policy function or an async key, which need promises.",
        measurements: [ours, theirs].map((contender, index) => ({
          contender,
          unit: "µs",
          values: starts.flatMap((start) => start[index]!),
        })),
        comparator: theirs,
        goals: [{ contender: ours, against: theirs, atMost: 0.7 }],
      };
    }
  },
};

/** Starts the contenders, and returns their microseconds per request in each round. */
async function measure(names: readonly string[], { rounds, sliceMs }: Effort): Promise<number[][]> {
  const contenders = await Promise.all(
    names.map((name) => startContender(name, CONTENDER, [name])),
  );
  try {
    const results = await interleave(contenders, rounds, { sliceMs });
    return results.map((own) => own.map(({ us }) => us!));
  } finally {
    await Promise.all(contenders.map((contender) => contender.stop()));
  }
}

// Measures the time that a middleware adds to a request, beside the usual limiter of each framework.

import type { Benchmark } from "../benchmark.ts";
import { interleave, startContender } from "../process/contender.ts";

const CONTENDER = new URL("./contender.ts", import.meta.url);
const PAIRS = [
  ["Express", "tidegate/express", "express-rate-limit"],
  ["Fastify", "tidegate/fastify", "@fastify/rate-limit"],
] as const;

export const middlewareBenchmark: Benchmark = {
  name: "middleware",
  async *run({ rounds, sliceMs }) {
    for (const [framework, ours, theirs] of PAIRS) {
      const contenders = await Promise.all(
        [ours, theirs].map((name) => startContender(name, CONTENDER, [name])),
      );
      try {
        const results = await interleave(contenders, rounds, { sliceMs });
        yield {
          title: `Middleware, ${framework}: time per request`,
          how:
            "From the call of the middleware until it passes the request on, with the framework's own request and " +
            "response, and without a socket. A fixed window in memory, 1,000 IPv4 clients, no denials. Each has its " +
            "default key and headers: two RateLimit fields in Tidegate, three X-RateLimit fields in the other. " +
            "Tidegate is slower with skip, a list of policies, a policy function or an async key, which need promises.",
          measurements: contenders.map(({ name }, index) => ({
            contender: name,
            unit: "µs",
            values: results[index]!.map(({ us }) => us!),
          })),
          comparator: theirs,
          profiles: [await contenders[0]!.profile({ sliceMs })],
          goals: [{ contender: ours, against: theirs, atMost: 0.7, profile: ours }],
        };
      } finally {
        await Promise.all(contenders.map((contender) => contender.stop()));
      }
    }
  },
};

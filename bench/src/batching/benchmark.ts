// Shows that the requests of a server under load share their calls to Redis, although they arrive one by one.

import { HERE } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import { barsOf, count } from "../report/figures.ts";
import { figure } from "../report/section.ts";
import { CONNECTIONS, measureServers, PER_CALL, SERVERS_METHOD } from "./measure.ts";
import { EXPRESS, GRPC_FRONTEND } from "./servers.ts";

const MIDDLEWARE = "Tidegate, Express middleware";
const SERVICE = "Tidegate, service over gRPC";

export const batchingBenchmark: Benchmark = {
  name: "batching",
  async *run(effort) {
    const subjects = [
      { contender: MIDDLEWARE, server: EXPRESS, checkout: HERE },
      { contender: SERVICE, server: GRPC_FRONTEND, checkout: HERE },
    ];
    const measurements = await measureServers(subjects, effort, 1);
    yield { title: "Servers on Redis", how: SERVERS_METHOD, measurements };
  },
  answer([section]) {
    const [express, grpc] = [MIDDLEWARE, SERVICE].map((name) => {
      return count(figure(section!, name, PER_CALL).value);
    });
    return [
      {
        question: "Do the requests of a server share their calls to Redis?",
        text:
          `The more checks share a call, the less work Redis has. With ${CONNECTIONS} busy connections, one call ` +
          `carries **${express}** checks on average in an Express application, and **${grpc}** in the Tidegate ` +
          "service over gRPC.",
        name: "redis-servers",
        chart: { title: "Requests with Redis", hint: "more is better", groups: [barsOf(section!)] },
        section: section!,
      },
    ];
  },
};

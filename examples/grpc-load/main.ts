// A load test of the service over gRPC. One client in Node is slower than the service: see docs/benchmarks.md.

import cluster from "node:cluster";
import { once } from "node:events";
import { join } from "node:path";
import { promisify } from "node:util";
import { credentials, makeClientConstructor, type ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { tokenBucket } from "tidegate";
import { createConfiguration, startService } from "tidegate-server";
import { describeAllowed, describeTimes } from "../nodes/start-node.ts";

const PROTO = join(
  import.meta.dirname,
  "../../packages/server/proto/tidegate/v1/rate_limiter.proto",
);
const SECONDS = 10;
const CALLERS = 32;

if (cluster.isPrimary) {
  const service = await startService(
    await createConfiguration({
      policies: { api: { limits: [tokenBucket({ capacity: 100, refill: "10/h" })] } },
      ports: { http: 0, grpc: 0, admin: 0 },
      log: { level: "error" },
    }),
  );
  console.log(
    `${CALLERS} users call CheckLimit without a pause for ${SECONDS} seconds. Each may send 100 requests.`,
  );
  [process.exitCode] = await once(
    cluster.fork({ TARGET: `127.0.0.1:${service.addresses.grpc.port}` }),
    "exit",
  );
  await service.drain();
} else {
  const definition = loadSync(PROTO, { defaults: true })[
    "tidegate.v1.RateLimiter"
  ] as ServiceDefinition;
  const client = new (makeClientConstructor(definition, "RateLimiter"))(
    process.env.TARGET!,
    credentials.createInsecure(),
  );
  const checkLimit = promisify(client.CheckLimit!.bind(client));
  const answers: { allowed: boolean; ms: number }[] = [];
  let errors = 0;
  const endMs = performance.now() + 1_000 * SECONDS;
  const call = async (key: string) => {
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      const decision = await checkLimit({ policy: "api", key }).catch(() => void errors++);
      if (decision) answers.push({ allowed: decision.allowed, ms: performance.now() - startMs });
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, (_, user) => call(`user:${user}`)));
  console.log(`
Rate:    ${Math.round(answers.length / SECONDS)} calls a second
Latency: ${describeTimes(answers)}
Errors:  ${errors}
Result:  ${describeAllowed(answers)}`);
  process.exit();
}

// A load test of the service over gRPC. One client in Node is slower than the service: see docs/benchmarks.md.

import cluster from "node:cluster";
import { once } from "node:events";
import { connect } from "node:http2";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";
import { tokenBucket } from "tidegate";
import { createConfiguration, startService } from "tidegate-server";
import { createKeys, describeAllowed, describeTimes } from "../nodes/start-node.ts";

const PROTO = join(
  import.meta.dirname,
  "../../packages/server/proto/tidegate/v1/rate_limiter.proto",
);
const SECONDS = 10;
const PER_SECOND = 3_000;
const USERS = 32;
/** A client that has fallen behind must still stop to read its answers. */
const MAX_IN_FLIGHT = 100;
/** A gRPC message begins with a flag for compression, and its length. */
const PREFIX_BYTES = 5;

if (cluster.isPrimary) {
  const service = await startService(
    await createConfiguration({
      policies: { api: { limits: [tokenBucket({ capacity: 100, refill: "10/h" })] } },
      ports: { http: 0, grpc: 0, admin: 0 },
      log: { level: "error" },
    }),
  );
  console.log(
    `${USERS} users send ${PER_SECOND} calls a second in all, for ${SECONDS} seconds. Each user has a limit of 100.`,
  );
  [process.exitCode] = await once(
    cluster.fork({ TARGET: `127.0.0.1:${service.addresses.grpc.port}` }),
    "exit",
  );
  await service.drain();
} else {
  const checkLimit = createClient(process.env.TARGET!);
  // Opens the connection, and lets Node compile both sides before the measurement.
  for (let round = 0; round < 200; round += 1)
    await Promise.all(
      createKeys("warm-up", USERS).map((key) => checkLimit({ policy: "api", key })),
    );

  const answers: { allowed: boolean; ms: number }[] = [];
  const call = async (key: string) => {
    const sentMs = performance.now();
    const decision = await checkLimit({ policy: "api", key }).catch(() => undefined);
    if (decision) answers.push({ allowed: decision.allowed, ms: performance.now() - sentMs });
  };
  const calls: Promise<void>[] = [];
  const startMs = performance.now();
  const loopAtStart = performance.eventLoopUtilization();
  for (let sent = 0; sent < PER_SECOND * SECONDS; sent += 1) {
    const aheadMs = startMs + (1_000 * sent) / PER_SECOND - performance.now();
    if (aheadMs > 0) await sleep(aheadMs);
    if (sent >= MAX_IN_FLIGHT) await calls[sent - MAX_IN_FLIGHT];
    calls.push(call(`user:${sent % USERS}`));
  }
  await Promise.all(calls);
  const rate = Math.round((1_000 * calls.length) / (performance.now() - startMs));
  const { utilization } = performance.eventLoopUtilization(loopAtStart);
  console.log(`
Rate:    ${rate} calls a second
Latency: ${describeTimes(answers)}
Errors:  ${calls.length - answers.length}
Result:  ${describeAllowed(answers)} (expected: ${100 * USERS})`);
  if (rate < 0.98 * PER_SECOND || utilization > 0.9)
    console.log(
      `\nThis machine is too busy for ${PER_SECOND} calls a second, so the calls waited for each other.`,
    );
  process.exit();
}

/** Returns CheckLimit on plain HTTP/2. At this rate, @grpc/grpc-js can fill a core, and its queue would be measured. */
function createClient(target: string) {
  const service = loadSync(PROTO, { defaults: true })["tidegate.v1.RateLimiter"];
  const { path, requestSerialize, responseDeserialize } = (service as ServiceDefinition)
    .CheckLimit!;
  const headers = {
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  };
  const connection = connect(`http://${target}`);
  return async (request: { policy: string; key: string }) => {
    const message = requestSerialize(request);
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32BE(message.length, 1);
    const chunks: Buffer[] = [];
    const stream = connection.request(headers).on("data", (chunk) => chunks.push(chunk));
    await once(stream.end(Buffer.concat([prefix, message])), "end");
    if (chunks.length === 0) throw new Error("the service has answered with an error status");
    return responseDeserialize(Buffer.concat(chunks).subarray(PREFIX_BYTES)) as {
      allowed: boolean;
    };
  };
}

// A load test of the service over gRPC. For its peak rate, see docs/benchmarks.md.

import cluster from "node:cluster";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { tokenBucket } from "tidegate";
import { createConfiguration, startService } from "tidegate-server";
import { describeAllowed, describeTimes } from "../nodes/outcomes.ts";
import { createKeys } from "../nodes/start-node.ts";
import { type CheckLimit, createClient } from "./client.ts";

const SECONDS = 10;
const PER_SECOND = 3_000;
const CALLS = PER_SECOND * SECONDS;
const USERS = 32;
const LIMIT = 100;
const WARM_UP_ROUNDS = 200;
/** A client that has fallen behind must still stop to read its responses. */
const MAX_IN_FLIGHT = 100;
/** Beyond these bounds, the client was the bottleneck. */
const MIN_RATE = 0.98 * PER_SECOND;
const MAX_UTILIZATION = 0.9;

// The client runs in a second process, which starts from this file too.
if (cluster.isPrimary) await runService();
else await runClient(process.env.TARGET!);

async function runService(): Promise<void> {
  const configuration = await createConfiguration({
    policies: { api: { limits: [tokenBucket({ capacity: LIMIT, refill: "10/h" })] } },
    ports: { http: 0, grpc: 0, admin: 0 },
    log: { level: "error" },
  });
  const service = await startService(configuration);
  console.log(
    `${USERS} users send ${PER_SECOND} calls a second in all, for ${SECONDS} seconds. ` +
      `Each user has a limit of ${LIMIT}.`,
  );

  const client = cluster.fork({ TARGET: `127.0.0.1:${service.addresses.grpc.port}` });
  const [exitCode] = await once(client, "exit");
  process.exitCode = exitCode;
  await service.drain();
}

async function runClient(target: string): Promise<void> {
  const checkLimit = createClient(target);

  // Open the connection, and let Node compile both sides before the measurement.
  const warmUpKeys = createKeys("warm-up", USERS);
  for (let round = 0; round < WARM_UP_ROUNDS; round += 1) {
    await Promise.all(warmUpKeys.map((key) => checkLimit({ policy: "api", key })));
  }

  const startMs = performance.now();
  const loopAtStart = performance.eventLoopUtilization();
  const outcomes = await sendLoad(checkLimit);
  const rate = Math.round((1_000 * CALLS) / (performance.now() - startMs));
  const { utilization } = performance.eventLoopUtilization(loopAtStart);

  console.log(`
Rate:    ${rate} calls a second
Latency: ${describeTimes(outcomes)}
Errors:  ${CALLS - outcomes.length}
Result:  ${describeAllowed(outcomes)} (expected: ${LIMIT * USERS})`);
  if (rate < MIN_RATE || utilization > MAX_UTILIZATION) {
    console.log(
      `\nThis machine is too busy for ${PER_SECOND} calls a second, so the calls waited for each other.`,
    );
  }
  process.exit();
}

/** Sends the calls at a steady rate. Returns the outcomes of those that did not fail. */
async function sendLoad(checkLimit: CheckLimit) {
  const outcomes: { allowed: boolean; ms: number }[] = [];

  async function call(key: string) {
    const sentMs = performance.now();
    const decision = await checkLimit({ policy: "api", key }).catch(() => undefined);
    if (decision) outcomes.push({ allowed: decision.allowed, ms: performance.now() - sentMs });
  }

  const calls: Promise<void>[] = [];
  const startMs = performance.now();
  for (let sent = 0; sent < CALLS; sent += 1) {
    const aheadMs = startMs + (1_000 * sent) / PER_SECOND - performance.now();
    if (aheadMs > 0) await sleep(aheadMs);
    if (sent >= MAX_IN_FLIGHT) await calls[sent - MAX_IN_FLIGHT];
    calls.push(call(`user:${sent % USERS}`));
  }

  await Promise.all(calls);
  return outcomes;
}

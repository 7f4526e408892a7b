// The million users of many-users.ts on up to a hundred nodes, with `minCredit`.

import { createLimiter, type Decision, isCounted } from "tidegate";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import type { Benchmark } from "../benchmark.ts";
import type { Column, Measurement } from "../report/section.ts";
import { createSchedule } from "../traffic/schedule.ts";
import { BUCKET, CREDIT, INCR, openIncrNode, TRAFFIC, verifyNode } from "./many-users.ts";
import { cpuUsOf } from "./redis-use.ts";
import { VirtualFleet } from "./virtual-fleet.ts";

const PER_MS = TRAFFIC.perSecond / 1_000;
/** The time in which a bucket fills. */
const MEASURED_MS = 10_000;
/** An INCR costs the same at all times, so a sample is enough. */
const INCR_MS = 1_000;
const WARM_UP_STEP_MS = 20;
/** No later user comes close to the limit. */
const BUSY_USERS = 1_000;
const REDIS_TIME = `Redis CPU ÷ ${INCR}`;
const HEAVY = "heavy users ÷ ideal";
const nameOf = (nodes: number) => `minCredit 5, ${nodes} nodes`;
const requestOf = (user: number) => ({ policy: "api", key: `user:${user}` }) as const;

export const manyNodesBenchmark: Benchmark = {
  name: "many-nodes",
  page: "hybrid.md",
  async *run({ quick }) {
    const measurements: Measurement[] = [];
    for (const nodes of [5, 20, 100]) {
      const redis = await startRedis();
      // With more nodes, a debt takes longer to build up and to be forgiven.
      const warmUpMs = 1_000 * (quick ? 10 : 20 + nodes);
      const fleet = new VirtualFleet();
      const columns = await measure(fleet, redis, nodes, warmUpMs).finally(() => {
        fleet.disconnect();
        return redis.stop();
      });
      measurements.push({ contender: nameOf(nodes), unit: "ratio", values: [], columns });
    }
    yield {
      title: "Up to a hundred nodes",
      how:
        "The same users and token buckets, with each request sent to a random node. The test uses a real " +
        `Redis, runs for ${MEASURED_MS / 1_000} s of virtual time after a warm-up, and keeps \`maxOvershoot\` ` +
        "at its default of 0.25.",
      measurements,
    };
  },
};

async function measure(
  fleet: VirtualFleet,
  redis: RedisServer,
  nodes: number,
  warmUpMs: number,
): Promise<Column[]> {
  const { keys: users } = createSchedule({ ...TRAFFIC, durationMs: warmUpMs + MEASURED_MS });
  const random = createSeededRandom(2);
  while (fleet.nodes.length < nodes)
    await fleet.addNode(redis, { ...CREDIT, minCredit: 5, limits: BUCKET });
  // The nodes count each other first.
  for (let ms = 0; ms < 5_000; ms += WARM_UP_STEP_MS) await fleet.advance(WARM_UP_STEP_MS);
  await fleet.verify(`hybrid on ${nodes} nodes`);
  const ideal = createLimiter({ clock: fleet.clock, policies: { api: { limits: BUCKET } } });
  const heavyUsers = new Set<number>();
  const sums = { inMemory: 0, degraded: 0, heavy: 0, idealHeavy: 0 };
  const send = (user: number, isMeasured: boolean) => {
    const request = requestOf(user);
    const isIdeal = user >= BUSY_USERS || ideal.checkNow(request)!.allowed;
    if (!isIdeal) heavyUsers.add(user);
    const record = (decision: Decision) => {
      sums.inMemory += Number(decision.source !== "store");
      sums.degraded += Number(!isCounted(decision));
      if (!heavyUsers.has(user)) return;
      sums.heavy += Number(decision.allowed);
      sums.idealHeavy += Number(isIdeal);
    };
    const decision = fleet.nodes[random.below(nodes)]!.check(request);
    if (isMeasured) void decision.then(record);
  };
  const run = async (fromMs: number, untilMs: number, stepMs: number) => {
    for (let ms = fromMs; ms < untilMs; ms += stepMs) {
      for (const user of users.subarray(ms * PER_MS, (ms + stepMs) * PER_MS))
        send(user, ms >= warmUpMs);
      await fleet.advance(stepMs);
    }
  };
  await run(0, warmUpMs, WARM_UP_STEP_MS);
  const cpuBefore = await cpuUsOf(redis.client);
  await run(warmUpMs, warmUpMs + MEASURED_MS, 1);
  const requests = MEASURED_MS * PER_MS;
  const cpuUs = ((await cpuUsOf(redis.client)) - cpuBefore) / requests;
  if (sums.degraded > 0) throw new Error("Redis did not answer in time");
  return [
    { title: REDIS_TIME, unit: "ratio", value: cpuUs / (await measureIncr(redis, nodes, users)) },
    { title: "decided in memory", unit: "%", value: (100 * sums.inMemory) / requests },
    { title: HEAVY, unit: "ratio", value: sums.heavy / sums.idealHeavy },
  ];
}

/** Returns the processor time of Redis for a request, in microseconds. */
async function measureIncr(redis: RedisServer, nodes: number, users: Uint32Array): Promise<number> {
  const random = createSeededRandom(2);
  const clients = await Promise.all(Array.from({ length: nodes }, () => openIncrNode(redis.url)));
  await verifyNode(INCR, clients[0]!);
  const check = (user: number) => clients[random.below(nodes)]!.check(requestOf(user));
  const cpuBefore = await cpuUsOf(redis.client);
  for (let ms = 0; ms < INCR_MS; ms += 1)
    await Promise.all(Array.from(users.subarray(ms * PER_MS, (ms + 1) * PER_MS), check));
  const cpuUs = (await cpuUsOf(redis.client)) - cpuBefore;
  await Promise.all(clients.map((client) => client.close()));
  return cpuUs / (INCR_MS * PER_MS);
}

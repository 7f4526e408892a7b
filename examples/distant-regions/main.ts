// Three regions share one distant Redis, and lose it. They answer from memory before, during and after the outage.

import { setTimeout as sleep } from "node:timers/promises";
import { tokenBucket } from "tidegate";
import { describeAllowed, describeSources } from "../nodes/outcomes.ts";
import { createKeys, startNode } from "../nodes/start-node.ts";
import { startRedis } from "../nodes/start-redis.ts";
import { startSlowProxy } from "./slow-proxy.ts";

const ROUND_TRIPS_MS = { Virginia: 2, "São Paulo": 120, Tokyo: 250 };
/** A node answers from its share of the limit, its credit, only once it knows how many nodes there are. */
const DISCOVERY_MS = 5_000;
/** The time for the nodes to reconnect, and to count each other again. */
const RECOVERY_MS = 7_000;

const policy = {
  coordination: "hybrid",
  onStoreFailure: "local",
  limits: [tokenBucket({ capacity: 100, refill: "10/s" })],
} as const;

console.log(
  'Each user may send a burst of 100, and then 10 a second. "credit" and "fallback" are answers from memory.',
);
const redis = await startRedis();
const regions = await Promise.all(
  Object.entries(ROUND_TRIPS_MS).map(async ([name, roundTripMs]) => ({
    label: `${name}, ${roundTripMs} ms:`.padEnd(19),
    node: await startNode({ policy, redis: await startSlowProxy(redis.url, roundTripMs) }),
  })),
);

console.log("\nRedis runs.");
await sleep(DISCOVERY_MS);
await sendTraffic("before");

const outage = await redis.kill();
console.log(`\n${outage}`);
await sendTraffic("during");

const recovery = await redis.revive();
console.log(`\n${recovery}`);
await sleep(RECOVERY_MS);
await sendTraffic("after");
process.exit();

/** Sends each region the requests of 50 ordinary users, and a flood from one more. Each phase has new keys. */
async function sendTraffic(phase: string): Promise<void> {
  const lines = regions.map(async ({ label, node }) => {
    const [users, flood] = await Promise.all([
      node.send({ keys: createKeys(phase + label, 50), perSecond: 50, seconds: 2 }),
      node.send({ keys: [phase + label], perSecond: 250, seconds: 2 }),
    ]);
    const ofUsers = `${describeAllowed(users)} (${describeSources(users)})`;
    return `  ${label} users ${ofUsers}; a flood ${describeAllowed(flood)}`;
  });
  console.log((await Promise.all(lines)).join("\n"));
}

// Three regions share one distant Redis, and lose it. They answer from memory before, during and after the outage.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { tokenBucket } from "tidegate";
import { describeAllowed, describeSources } from "../nodes/outcomes.ts";
import { createKeys, startNode } from "../nodes/start-node.ts";
import { startRedis } from "../nodes/start-redis.ts";

const ROUND_TRIPS_MS = { Virginia: 2, "São Paulo": 120, Tokyo: 250 };
/** The nodes give credit only once they have counted each other. */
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
    return `  ${label} users ${describeAllowed(users)} (${describeSources(users)}); a flood ${describeAllowed(flood)}`;
  });
  console.log((await Promise.all(lines)).join("\n"));
}

/** Returns the URL of a proxy that delays all data. */
async function startSlowProxy(url: string, roundTripMs: number): Promise<string> {
  const forward = (from: Socket, to: Socket) =>
    from
      .on("data", (data) => setTimeout(() => to.write(data), roundTripMs / 2))
      .on("close", () => to.destroy())
      .on("error", () => {});

  const proxy = createServer((node) => {
    const server = connect(Number(new URL(url).port), "127.0.0.1");
    forward(node, server);
    forward(server, node);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  return `redis://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

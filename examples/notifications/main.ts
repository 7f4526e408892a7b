// A notification service decides from memory, and reconciles with Redis now and then.
// That stops a runaway job. For an exact cap and a digest, see docs/recipes/notifications.md.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { tokenBucket } from "tidegate";
import {
  countAllowed,
  describeAllowed,
  describeTimes,
  describeTrouble,
} from "../nodes/outcomes.ts";
import { createKeys, sendToEach, startNode } from "../nodes/start-node.ts";
import { startRedis } from "../nodes/start-redis.ts";

const policy = {
  coordination: "hybrid",
  limits: [tokenBucket({ capacity: 100, refill: "10/s" })],
} as const;
/** The burst and ten seconds of refill, with the default overshoot of a quarter. */
const MAX_RUNAWAY = (100 + 10 * 10) * 1.25;

console.log(
  "Five nodes send notifications for ten seconds. Each user may get a burst of 100, and then 10 a second.",
);
const { url } = await startRedis();
const nodes = await Promise.all([1, 2, 3, 4, 5].map(() => startNode({ policy, redis: url })));
// The nodes give credit once they have counted each other.
await sleep(4_000);
const redis = new Redis(url);
await redis.config("RESETSTAT");

const [users, runaway] = await Promise.all([
  sendToEach(nodes, { keys: createKeys("user", 5_000), perSecond: 1_000, seconds: 10 }),
  sendToEach(nodes, { keys: ["runaway"], perSecond: 50, seconds: 10 }),
]);
const scripts = (await redis.info("commandstats")).matchAll(/cmdstat_eval\w*:calls=(\d+)/g);
const calls = [...scripts].reduce((sum, [, count]) => sum + Number(count), 0);

console.log(`
5,000 users:     ${describeAllowed(users)} (expected: all)
A runaway job:   ${describeAllowed(runaway)} (expected: about 200, and at most ${MAX_RUNAWAY})
Time of a check: ${describeTimes(users)}
Calls to Redis:  ${calls}, instead of ${users.length + runaway.length} with one INCR for each request`);
if (countAllowed(users) < users.length || countAllowed(runaway) > MAX_RUNAWAY)
  console.log(await describeTrouble(nodes, [...users, ...runaway]));
process.exit();

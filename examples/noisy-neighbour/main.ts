// One tenant floods five nodes. Redis gives it exactly its limit, and the others do not notice.

import { fixedWindow } from "tidegate";
import { describeAllowed, describeTimes } from "../nodes/outcomes.ts";
import { createKeys, sendToEach, startNode } from "../nodes/start-node.ts";
import { startRedis } from "../nodes/start-redis.ts";

const policy = {
  coordination: "central",
  limits: [fixedWindow({ limit: 1_000, window: "1h", start: "first-request" })],
  // Here, all six processes share one machine, so Redis may need longer than usual.
  timeout: "1s",
  // If Redis fails, no tenant is denied.
  onStoreFailure: "allow",
} as const;

console.log(
  "Five nodes share one Redis for five seconds. Each tenant may send 1,000 requests an hour.",
);
const { url } = await startRedis();
const nodes = await Promise.all([1, 2, 3, 4, 5].map(() => startNode({ policy, redis: url })));

const [noisy, others] = await Promise.all([
  sendToEach(nodes, { keys: ["noisy"], perSecond: 400, seconds: 5 }),
  sendToEach(nodes, { keys: createKeys("tenant", 20), perSecond: 100, seconds: 5 }),
]);

console.log(`
The noisy tenant: ${describeAllowed(noisy)}
20 other tenants: ${describeAllowed(others)}
Time of a check:  ${describeTimes(others)}`);
process.exit();

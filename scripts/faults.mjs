// `npm run faults`: runs every fault of test/behaviour/faults under every failure policy, and writes the table of
// docs/measurements/faults.md. `-- --only NAME` runs one fault and can be repeated; `-- --coordination hybrid`
// runs them with leases; `-- --outage 3m` runs one long outage under load and prints the nodes' memory.

import { runWithRedis } from "./testing/run-with-redis.mjs";

runWithRedis("test/behaviour/faults/main.ts", "The faults");

// `npm run differential -- HISTORIES [ALGORITHM] [SEED]`: compares memory and a real Redis over this many random
// histories of each algorithm, for example 1000000. A failure prints the command to replay it.

import { runWithRedis } from "./testing/run-with-redis.mjs";

runWithRedis("test/behaviour/differential/main.ts", "The histories");

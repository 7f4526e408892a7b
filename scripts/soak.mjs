// `npm run soak -- 30m`: runs six services under traffic and random faults for that long (test/behaviour/soak).

import { runWithRedis } from "./testing/run-with-redis.mjs";

runWithRedis("test/behaviour/soak/main.ts", "The soak");

// `npm run combinations -- HISTORIES [WORLD] [FROM_SEED]`: holds this many random histories of features, calls and
// frontends against a model, for example 100000. A failure prints the command to replay it.

import { runWithRedis } from "./testing/run-with-redis.mjs";

runWithRedis("test/behaviour/combinations/main.ts", "The histories");

// `npm run demo`: runs examples/demo. It needs the library and ioredis, which the packages of the service include.

import { findRedisServer } from "./programs/redis-server.mjs";
import { runSource } from "./setup/run-source.mjs";
import { ensureService } from "./setup/service-packages.mjs";

ensureService();
// The demo starts its own redis-server. It gets the one of the tests. If there is none, the demo prints the remedy.
const needsRedis = !process.argv.some((arg) => /^(--redis|--help|-h)\b/.test(arg));
const server = needsRedis ? findRedisServer().path : undefined;
runSource("examples/demo/main.ts", server === undefined ? {} : { TIDEGATE_REDIS_SERVER: server });

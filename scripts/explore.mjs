// `npm run explore -- [MINUTES [FILE…]]`: runs the random tests with fresh seeds, for ten minutes by default. Prints
// how to replay and to keep each failure. All other commands use fixed seeds.

import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { endWithNpm, PARALLEL, runPlan, TESTS } from "./testing/test-runner.mjs";

const [time = "10", ...files] = process.argv.slice(2);
const minutes = Number(time);
if (!(minutes > 0)) {
  console.error(`MINUTES must be a number above 0, got ${JSON.stringify(time)}`);
  console.error("Usage: npm run explore -- [MINUTES [FILE…]]");
  process.exit(2);
}
ensurePackages();
endWithNpm();
const server = ensureRedisServer("The random tests");
if (server === undefined) process.exit(1);
const patterns = files.length > 0 ? files : TESTS;
const plan = { patterns, minutes, parallel: PARALLEL, timeoutMinutes: 20 };
const env = { ...process.env, TIDEGATE_REDIS_SERVER: server };
process.exit(await runPlan("explore-seeds.mjs", plan, env));

// `npm run explore -- [NAME] ARGS`: the long searches for faults. Without a name, it runs the random tests with fresh
// seeds. Each search prints how to replay a failure, and test/README.md lists its arguments.

import { delimiter } from "node:path";
import { condaDirectory, installCondaProgram, POSTGRES } from "./programs/conda-programs.mjs";
import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { runSource } from "./setup/run-source.mjs";
import { runNode } from "./testing/run-node.mjs";
import { runWithRedis } from "./testing/run-with-redis.mjs";

const SEARCHES = {
  combinations: () => runWithRedis("test/behaviour/combinations/main.ts", "The histories"),
  differential: () => runWithRedis("test/behaviour/differential/main.ts", "The histories"),
  faults: () => runWithRedis("test/behaviour/faults/main.ts", "The faults"),
  races: () => import("./testing/explore-races.mjs"),
  simulations: () => runSource("test/behaviour/simulations/main.ts"),
  soak,
};

// The other arguments are those of the search.
const [first = "10"] = process.argv.splice(2, 1);
const isNamed = Object.hasOwn(SEARCHES, first);
if (!isNamed && !(Number(first) > 0)) {
  const wantsHelp = ["--help", "-h"].includes(first);
  if (!wantsHelp)
    console.error(`${JSON.stringify(first)} is neither a search nor a number of minutes above 0.`);
  console.error("Usage: npm run explore -- [MINUTES [FILE…]]");
  console.error(`       npm run explore -- ${Object.keys(SEARCHES).join("|")} [ARGS]`);
  process.exit(wantsHelp ? 0 : 2);
}

ensurePackages();
if (isNamed) await SEARCHES[first]();
else await drawSeeds(Number(first), process.argv.slice(2));

async function drawSeeds(minutes, files) {
  const server = ensureRedisServer("The random tests");
  const env = { ...process.env, TIDEGATE_REDIS_SERVER: server };
  const args = ["scripts/testing/explore-seeds.mjs", String(minutes), ...files];
  process.exit(await runNode(args, env, { isLauncher: true }));
}

function soak() {
  const problem = installCondaProgram(POSTGRES);
  if (problem !== undefined) {
    console.error(`The soak needs PostgreSQL, which could not be installed: ${problem}.`);
    process.exit(1);
  }
  process.env.PATH = [condaDirectory(POSTGRES), process.env.PATH].join(delimiter);
  runWithRedis("test/behaviour/soak/main.ts", "The soak");
}

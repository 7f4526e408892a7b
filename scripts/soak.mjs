// `npm run soak -- 30m`: runs services and applications under traffic and random faults (test/behaviour/soak).

import { delimiter } from "node:path";
import { condaDirectory, installCondaProgram, POSTGRES } from "./programs/conda-programs.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { runWithRedis } from "./testing/run-with-redis.mjs";

ensurePackages();
const problem = installCondaProgram(POSTGRES);
if (problem !== undefined) {
  console.error(`The soak needs PostgreSQL, which could not be installed: ${problem}.`);
  process.exit(1);
}
process.env.PATH = [condaDirectory(POSTGRES), process.env.PATH].join(delimiter);
runWithRedis("test/behaviour/soak/main.ts", "The soak");

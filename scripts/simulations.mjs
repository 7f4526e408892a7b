// `npm run simulations -- RUNS [FROM_SEED]`: runs this many random scenarios of the simulator, for example 100000. A
// failure prints the command to replay it.

import { ensurePackages, root } from "./setup/packages.mjs";
import { runSource } from "./setup/run-source.mjs";

ensurePackages();
process.chdir(root);
runSource("test/behaviour/simulations/main.ts");

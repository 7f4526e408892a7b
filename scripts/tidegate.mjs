// `npm run tidegate -- ARGS`: installs the packages of the service, then runs the command line from its sources.

import { runSource } from "./setup/run-source.mjs";
import { ensureService } from "./setup/service-packages.mjs";

ensureService();
runSource("packages/server/bin/tidegate.js");

// `npm run tidegate -- ARGS`: installs the packages of the service, then runs the command line from its sources.

import { ensureServicePackages } from "./setup/packages.mjs";
import { runSource } from "./setup/run-source.mjs";

ensureServicePackages();
runSource("packages/server/bin/tidegate.js");

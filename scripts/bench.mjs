// `npm run bench -- ARGS`: runs the benchmarks, with the same redis-server as `npm test`. Installs the other
// programs that the chosen benchmarks need.

import { delimiter } from "node:path";
import { condaDirectory, installCondaProgram, POSTGRES } from "./programs/conda-programs.mjs";
import {
  installBottleneck,
  installEsbuild,
  installH2load,
  installPeers,
} from "./programs/peers.mjs";
import { installPythonPackage, pythonDirectory } from "./programs/python-packages.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { runWithRedis } from "./testing/run-with-redis.mjs";

const names = process.argv.slice(2).filter((argument) => !argument.startsWith("--"));
const runsDefaults = names.length === 0;
const isNamed = (...candidates) => candidates.some((name) => names.includes(name));

ensurePackages();

const peers = runsDefaults || isNamed("service", "frontends", "latency") ? installPeers() : {};
if (runsDefaults || isNamed("jobs")) peers.bottleneck = installBottleneck();
if (isNamed("against")) peers.h2load = installH2load();
if (isNamed("bundle")) peers.esbuild = installEsbuild();
process.env.TIDEGATE_BENCH_PEERS = JSON.stringify(peers);

if (isNamed("clients")) {
  const limits = "limits==5.8.0 redis==8.2.1 hiredis==3.5.0";
  const problem = installPythonPackage(limits);
  if (problem !== undefined) throw new Error(`limits could not be installed: ${problem}.`);
  process.env.TIDEGATE_BENCH_LIMITS = pythonDirectory(limits);
}

if (isNamed("databases")) {
  const problem = installCondaProgram(POSTGRES);
  if (problem !== undefined) throw new Error(`PostgreSQL could not be installed: ${problem}.`);
  process.env.PATH = [condaDirectory(POSTGRES), process.env.PATH].join(delimiter);
}

runWithRedis("bench/src/main.ts", "The benchmarks");

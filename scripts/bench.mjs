// `npm run bench -- ARGS`: runs the benchmarks, with the same redis-server as `npm test`. Installs the other
// programs that the chosen benchmarks need.

import { delimiter } from "node:path";
import { parseArgs } from "node:util";
import {
  condaDirectory,
  installCondaProgram,
  MONGODB,
  MYSQL,
  POSTGRES,
} from "./programs/conda-programs.mjs";
import { DEBIAN_BIN, downloadPrograms } from "./programs/debian-programs.mjs";
import {
  installBottleneck,
  installEsbuild,
  installH2load,
  installHonoRateLimiter,
  installPeers,
  installRateLimitRedis,
  installUpstash,
} from "./programs/peers.mjs";
import { installPythonPackage, pythonDirectory } from "./programs/python-packages.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { runWithRedis } from "./testing/run-with-redis.mjs";

// This rejects a mistyped option before any peer is installed.
const { positionals } = parseArgs({
  options: { quick: { type: "boolean" }, resume: { type: "boolean" } },
  allowPositionals: true,
});
// The words after "features" select its rows.
const names = positionals[0] === "features" ? ["features"] : positionals;
const runsDefaults = names.length === 0;
const isNamed = (...candidates) => candidates.some((name) => names.includes(name));

ensurePackages();

const peers = runsDefaults || isNamed("service", "frontends", "latency") ? installPeers() : {};
if (runsDefaults || isNamed("jobs", "features")) peers.bottleneck = installBottleneck();
if (runsDefaults || isNamed("first-example", "servers", "hybrid-servers")) {
  peers["rate-limit-redis"] = installRateLimitRedis();
}
if (isNamed("features")) peers["hono-rate-limiter"] = installHonoRateLimiter();
if (isNamed("against")) peers.h2load = installH2load();
if (runsDefaults || isNamed("bundle", "against")) peers.esbuild = installEsbuild();
if (runsDefaults || isNamed("cold-start", "against", "sliding-window")) {
  Object.assign(peers, installUpstash());
}
process.env.TIDEGATE_BENCH_PEERS = JSON.stringify(peers);

if (isNamed("clients")) {
  const limits = "limits==5.8.0 redis==8.2.1 hiredis==3.5.0";
  const problem = installPythonPackage(limits);
  if (problem !== undefined) throw new Error(`limits could not be installed: ${problem}.`);
  process.env.TIDEGATE_BENCH_LIMITS = pythonDirectory(limits);
}

if (isNamed("databases", "features")) addCondaProgram(POSTGRES);

if (isNamed("key-value")) {
  addCondaProgram(MYSQL);
  addCondaProgram(MONGODB);

  const problem = downloadPrograms({ memcached: "memcached" });
  if (problem !== undefined) throw new Error(`Memcached could not be installed: ${problem}.`);
  addToPath(DEBIAN_BIN);
}

runWithRedis("bench/src/main.ts", "The benchmarks");

function addCondaProgram(program) {
  const problem = installCondaProgram(program);
  if (problem !== undefined) throw new Error(`${program} could not be installed: ${problem}.`);
  addToPath(condaDirectory(program));
}

function addToPath(directory) {
  process.env.PATH = [directory, process.env.PATH].join(delimiter);
}

// Installs the programs that the benchmarks need: other rate limiters to compare with (the peers), load generators and
// a bundler. Each result is either { path }, or { problem } with the reason why the program is missing.

import { join } from "node:path";
import { buildCargoProgram, cargoDirectory } from "./cargo-programs.mjs";
import { DEBIAN_BIN, downloadPrograms } from "./debian-programs.mjs";
import { buildGoProgram, ENVOY_RATELIMIT, GHZ, goDirectory } from "./go-programs.mjs";
import { cacheDirectory, installOnce } from "./install-once.mjs";

const THROTTLECRAB = "throttlecrab-server@0.4.40";
const GUBERNATOR = "github.com/gubernator-io/gubernator/v2/cmd/gubernator@v2.21.0";
const BOTTLENECK = "bottleneck@2.19.5";
const HONO_LIMITER = "hono-rate-limiter@0.5.4";
const REDIS_STORE = "rate-limit-redis@6.0.2";
const UPSTASH_CLIENT = "@upstash/redis@1.41.1";
const UPSTASH_LIMITER = "@upstash/ratelimit@2.2.4";
const ESBUILD = "esbuild@0.28.2";

/** Installs each program that this machine can install. The rate limiters also get their `version`. */
export function installPeers() {
  const debianProblem = downloadPrograms({
    "redis-benchmark": "redis-tools",
    protoc: "protobuf-compiler",
  });
  // The build of throttlecrab needs protoc.
  const throttlecrabProblem = debianProblem ?? buildCargoProgram(THROTTLECRAB);
  const throttlecrab = toResult(
    throttlecrabProblem,
    join(cargoDirectory(THROTTLECRAB), "throttlecrab-server"),
  );

  return {
    h2load: installH2load(),
    "redis-benchmark": toResult(debianProblem, join(DEBIAN_BIN, "redis-benchmark")),
    ghz: installGoProgram(GHZ, "ghz"),
    throttlecrab: { ...throttlecrab, version: versionOf(THROTTLECRAB) },
    gubernator: { ...installGoProgram(GUBERNATOR, "gubernator"), version: versionOf(GUBERNATOR) },
    "envoyproxy/ratelimit": {
      ...installGoProgram(ENVOY_RATELIMIT, "service_cmd"),
      // It has no recent release, so its version ends with a commit.
      version: ENVOY_RATELIMIT.split("-").at(-1),
    },
  };
}

export function installH2load() {
  return toResult(downloadPrograms({ h2load: "nghttp2-client" }), join(DEBIAN_BIN, "h2load"));
}

export function installEsbuild() {
  return installNpmPackage(ESBUILD, ".bin/esbuild");
}

export function installBottleneck() {
  return { ...installNpmPackage(BOTTLENECK, "bottleneck"), version: versionOf(BOTTLENECK) };
}

/** It asks for an older Hono than ours, but imports nothing. So its peer dependencies are left out. */
export function installHonoRateLimiter() {
  const entry = "hono-rate-limiter/dist/index.js";
  const installed = installNpmPackage(HONO_LIMITER, entry, ["--legacy-peer-deps"]);
  return { ...installed, version: versionOf(HONO_LIMITER) };
}

/** The Redis store of express-rate-limit. It uses the express-rate-limit of this repository. */
export function installRateLimitRedis() {
  const entry = "rate-limit-redis/dist/index.mjs";
  const installed = installNpmPackage(REDIS_STORE, entry, ["--legacy-peer-deps"]);
  return { ...installed, version: versionOf(REDIS_STORE) };
}

export function installUpstash() {
  return {
    "@upstash/redis": installNpmPackage(UPSTASH_CLIENT, "@upstash/redis"),
    "@upstash/ratelimit": {
      ...installNpmPackage(UPSTASH_LIMITER, "@upstash/ratelimit"),
      version: versionOf(UPSTASH_LIMITER),
    },
  };
}

function installGoProgram(specifier, program) {
  const problem = buildGoProgram(specifier);
  return toResult(problem, join(goDirectory(specifier), program));
}

/** Installs a package outside the workspaces. The result has the path of `entry` in its node_modules. */
function installNpmPackage(specifier, entry, flags = []) {
  const prefix = cacheDirectory("npm", specifier);
  const directory = join(prefix, "node_modules");
  const command = ["npm", "install", "--ignore-scripts", ...flags, "--prefix", prefix, specifier];
  const problem = installOnce({
    directory,
    name: specifier,
    command,
    remedy: "https://nodejs.org",
  });
  return toResult(problem, join(directory, entry));
}

const toResult = (problem, path) => (problem === undefined ? { path } : { problem });

/** Returns "1.2.3" for "tool@1.2.3", "tool@v1.2.3" and "@scope/tool@1.2.3". */
const versionOf = (specifier) => specifier.split(/@v?/).at(-1);

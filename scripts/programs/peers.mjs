// Installs other rate limiters, to compare with in benchmarks, load generators and a bundler.

import { join } from "node:path";
import { buildCargoProgram, cargoDirectory } from "./cargo-programs.mjs";
import { DEBIAN_BIN, downloadPrograms } from "./debian-programs.mjs";
import { buildGoProgram, goDirectory } from "./go-programs.mjs";
import { cacheDirectory, installOnce } from "./install-once.mjs";

const THROTTLECRAB = "throttlecrab-server@0.4.40";
const GHZ = "github.com/bojand/ghz/cmd/ghz@v0.93.0";
const GUBERNATOR = "github.com/gubernator-io/gubernator/v2/cmd/gubernator@v2.21.0";
const BOTTLENECK = "bottleneck@2.19.5";
const ESBUILD = "esbuild@0.28.2";

/**
 * Installs each program that this machine can install.
 * @returns for each program its path, or the reason why it is missing; for the services also their version.
 */
export function installPeers() {
  const inDebian = downloadPrograms({
    h2load: "nghttp2-client",
    "redis-benchmark": "redis-tools",
    protoc: "protobuf-compiler",
  });
  const crab = inDebian ?? buildCargoProgram(THROTTLECRAB);
  return {
    h2load: found(inDebian, DEBIAN_BIN, "h2load"),
    "redis-benchmark": found(inDebian, DEBIAN_BIN, "redis-benchmark"),
    ghz: found(buildGoProgram(GHZ), goDirectory(GHZ), "ghz"),
    throttlecrab: {
      ...found(crab, cargoDirectory(THROTTLECRAB), "throttlecrab-server"),
      version: THROTTLECRAB.split("@")[1],
    },
    gubernator: {
      ...found(buildGoProgram(GUBERNATOR), goDirectory(GUBERNATOR), "gubernator"),
      version: GUBERNATOR.split("@v")[1],
    },
  };
}

/** Returns the path of the bundler, or the reason why it is missing. */
export function installEsbuild() {
  const { problem, directory } = installNpmPackage(ESBUILD);
  return found(problem, join(directory, ".bin"), "esbuild");
}

/** Returns the path and the version of Bottleneck's package, or the reason why it is missing. */
export function installBottleneck() {
  const { problem, directory } = installNpmPackage(BOTTLENECK);
  return { ...found(problem, directory, "bottleneck"), version: BOTTLENECK.split("@")[1] };
}

/** Installs a package outside the workspaces. Returns its node_modules, and the reason if that failed. */
function installNpmPackage(name) {
  const prefix = cacheDirectory("npm", name);
  const directory = join(prefix, "node_modules");
  const command = ["npm", "install", "--ignore-scripts", "--prefix", prefix, name];
  const problem = installOnce({ directory, name, command, remedy: "https://nodejs.org" });
  return { problem, directory };
}

function found(problem, directory, program) {
  return problem === undefined ? { path: join(directory, program) } : { problem };
}

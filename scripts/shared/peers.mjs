// Installs other rate limit services, to compare with in benchmarks, and load generators.

import { join } from "node:path";
import { buildCargoProgram, cargoDirectory } from "./cargo-programs.mjs";
import { DEBIAN_BIN, downloadPrograms } from "./debian-programs.mjs";
import { buildGoProgram, goDirectory } from "./go-programs.mjs";

const THROTTLECRAB = "throttlecrab-server@0.4.40";
const GHZ = "github.com/bojand/ghz/cmd/ghz@v0.93.0";
const GUBERNATOR = "github.com/gubernator-io/gubernator/v2/cmd/gubernator@v2.13.0";

/** Installs the programs of the benchmark "resp", like installPeers(). */
export function installRespPeers() {
  const inDebian = downloadPrograms({
    "redis-benchmark": "redis-tools",
    protoc: "protobuf-compiler",
  });
  return {
    redisBenchmark: found(inDebian, DEBIAN_BIN, "redis-benchmark"),
    throttlecrab: found(
      inDebian ?? buildCargoProgram(THROTTLECRAB),
      cargoDirectory(THROTTLECRAB),
      "throttlecrab-server",
    ),
  };
}

/**
 * Installs each program that this machine can install.
 * @returns for each program its path, or the reason why it is missing.
 */
export function installPeers() {
  const inDebian = downloadPrograms({ h2load: "nghttp2-client" });
  return {
    h2load: found(inDebian, DEBIAN_BIN, "h2load"),
    ghz: found(buildGoProgram(GHZ), goDirectory(GHZ), "ghz"),
    ...installRespPeers(),
    gubernator: found(buildGoProgram(GUBERNATOR), goDirectory(GUBERNATOR), "gubernator"),
  };
}

function found(problem, directory, program) {
  return problem === undefined ? { path: join(directory, program) } : { problem };
}

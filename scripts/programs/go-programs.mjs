// Builds programs from the Go module proxy into node_modules/.cache/go.

import { cacheDirectory, installOnce } from "./install-once.mjs";

export const GHZ = "github.com/bojand/ghz/cmd/ghz@v0.93.0";
/** Its program is named service_cmd. */
export const ENVOY_RATELIMIT =
  "github.com/envoyproxy/ratelimit/src/service_cmd@v1.4.1-0.20260122083618-3fb702589d36";

/** The directory of a program, for a PATH. `program` is an import path with a version, "example.org/tool@v1.2.3". */
export function goDirectory(program) {
  return cacheDirectory("go", program.split("/").at(-1));
}

/** Builds the program unless it was built before. Returns the reason if that failed, else undefined. */
export function buildGoProgram(program) {
  const directory = goDirectory(program);
  const command = ["go", "install", program];
  const remedy = "https://go.dev/dl";
  return installOnce({ directory, name: program, command, remedy, env: { GOBIN: directory } });
}

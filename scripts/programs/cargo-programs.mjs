// Builds programs from crates.io into node_modules/.cache/cargo.

import { delimiter, join } from "node:path";
import { DEBIAN_BIN } from "./debian-programs.mjs";
import { cacheDirectory, installOnce } from "./install-once.mjs";

/** The directory of a program. `program` is a crate with a version, "tool@1.2.3". */
export function cargoDirectory(program) {
  return cacheDirectory("cargo", program, "bin");
}

/** Builds the program unless it was built before. Returns the reason if that failed, else undefined. */
export function buildCargoProgram(program) {
  const directory = cargoDirectory(program);
  const command = ["cargo", "install", program, "--locked", "--root", join(directory, "..")];
  // Crates may need programs that were downloaded, such as protoc.
  const env = { PATH: [DEBIAN_BIN, process.env.PATH].join(delimiter) };
  return installOnce({ directory, name: program, command, remedy: "https://rustup.rs", env });
}

// Installs programs from conda-forge into node_modules/.cache/conda.

import { join } from "node:path";
import { cacheDirectory, installOnce } from "./install-once.mjs";

export const POSTGRES = "postgresql=18.6";
export const MYSQL = "mysql-server=9.6.0";
export const MONGODB = "mongodb=8.3.7";
export const HELM = "kubernetes-helm=4.2.0";

/** The directory of a program, for a PATH. `program` is a package, "tool=1.2.3" or "tool=1.2.3=BUILD". */
export function condaDirectory(program) {
  return cacheDirectory("conda", program.split("=", 2).join("-"), "bin");
}

/** Installs the program unless it was installed before. Returns the reason if that failed, else undefined. */
export function installCondaProgram(program) {
  const directory = condaDirectory(program);
  const options = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
  const command = ["micromamba", "create", ...options, "--prefix", join(directory, ".."), program];
  return installOnce({ directory, name: program, command, remedy: "https://mamba.readthedocs.io" });
}

// Installs npm packages into node_modules/.cache/npm, apart from those of the repository.

import { createHash } from "node:crypto";
import { join } from "node:path";
import { cacheDirectory, installOnce } from "./install-once.mjs";

/** The directory whose node_modules has a set of packages. Each name has a version, "tool@1.2.3". */
export function npmDirectory(names) {
  return cacheDirectory(
    "npm",
    createHash("sha256").update(names.join()).digest("hex").slice(0, 12),
  );
}

/** Installs the set unless it was installed before. Returns the reason if that failed, else undefined. */
export function installNpmPackages(names) {
  const prefix = npmDirectory(names);
  const command = [
    "npm",
    "install",
    "--loglevel=error",
    "--no-audit",
    "--no-fund",
    "--prefix",
    prefix,
    ...names,
  ];
  // npm writes this file last.
  const directory = join(prefix, "package-lock.json");
  return installOnce({ directory, name: names.join(", "), command, remedy: "https://nodejs.org" });
}

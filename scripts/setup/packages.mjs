// Installs the packages of package-lock.json if they are missing, so that the first command in a fresh clone works.
// Runs on any Node from 18 on, and needs no package.

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The directory of the repository. */
export const root = fileURLToPath(new URL("../..", import.meta.url));

/** npm's record of the installed packages, which it writes as its last step. */
export const RECORD = join("node_modules", ".package-lock.json");
/** Exists while an install runs, and after one was interrupted or has failed. Holds the id of the process. */
export const INSTALLING = join("node_modules", ".installing");

/** Installs all packages of package-lock.json unless they are installed. Ends the process on failure. */
export function ensurePackages(directory = root) {
  if (!isInstalled(directory)) install(directory, "all");
}

/** Runs install.mjs in a process of its own, so that it can show progress while this one waits. */
export function install(directory, scope) {
  const script = fileURLToPath(new URL("install.mjs", import.meta.url));
  const options = { stdio: ["ignore", 2, 2] };
  const { status } = spawnSync(process.execPath, [script, directory, scope], options);
  if (status !== 0) process.exit(status ?? 130);
}

/** Returns whether the `wanted` entries of package-lock.json are installed. An `npm install` by hand counts. */
export function isInstalled(directory, wanted = readLock(directory)) {
  return !existsSync(join(directory, INSTALLING)) && isRecorded(directory, wanted);
}

/** Returns whether npm's record has the `wanted` entries, and their directories exist. */
export function isRecorded(directory, wanted) {
  const present = readPackages(join(directory, RECORD));
  if (wanted === undefined || present === undefined) return false;
  return Object.entries(wanted).every(([path, entry]) => {
    if (path === "") return true;
    const found = present[path];
    if (found === undefined) return mayBeAbsent(entry);
    return (
      found.version === entry.version &&
      found.integrity === entry.integrity &&
      existsSync(join(directory, path, "package.json"))
    );
  });
}

/** Packages for other platforms are optional, and absent here. */
export function mayBeAbsent(entry) {
  return entry.optional === true || entry.devOptional === true || entry.peer === true;
}

/** Returns the entries of package-lock.json by path, or undefined if it cannot be read. */
export function readLock(directory) {
  return readPackages(join(directory, "package-lock.json"));
}

export function readPackages(file) {
  try {
    return JSON.parse(readFileSync(file, "utf8")).packages;
  } catch {
    return undefined;
  }
}

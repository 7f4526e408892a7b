// Installs the packages of package-lock.json if they are missing, so that the first command in a fresh clone works.
// Runs on any Node from 18 on, and needs no package.

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The directory of the repository. */
export const root = fileURLToPath(new URL("../..", import.meta.url));

/** Installs the packages of package-lock.json unless they are installed. Ends the process with a message on failure. */
export function ensurePackages(directory = root) {
  if (isInstalled(directory)) return;
  console.error(
    "Installing packages (npm ci): once per clone, and again when package-lock.json changes ...",
  );
  const result = runNpm(directory, ["ci", "--include=dev", "--loglevel=error", "--no-progress"]);
  if (result.status === 0 && isInstalled(directory)) return;
  if (result.signal === "SIGINT" || result.signal === "SIGTERM") process.exit(130);
  const cause =
    result.error === undefined
      ? `npm ended with ${result.status ?? result.signal}`
      : result.error.message;
  console.error(
    [
      `The packages could not be installed: ${cause}.`,
      "Look at npm's own lines above. What it needs: the package registry (npm ping), room on the disk, and a",
      `package-lock.json that fits package.json. For details, run \`npm ci\` in ${directory}.`,
    ].join("\n"),
  );
  process.exit(1);
}

/**
 * Returns whether the installed packages match package-lock.json. Compares it with node_modules/.package-lock.json,
 * which npm writes as its last step. So an interrupted or failed install does not count as installed, and an `npm
 * install` by hand does.
 */
export function isInstalled(directory) {
  const wanted = readPackages(join(directory, "package-lock.json"));
  const present = readPackages(join(directory, "node_modules", ".package-lock.json"));
  if (wanted === undefined || present === undefined) return false;
  return Object.entries(wanted).every(([path, entry]) => {
    if (path === "") return true;
    const found = present[path];
    // Packages for other platforms are optional, and absent here.
    if (found === undefined)
      return entry.optional === true || entry.devOptional === true || entry.peer === true;
    return (
      found.version === entry.version &&
      found.integrity === entry.integrity &&
      existsSync(join(directory, path, "package.json"))
    );
  });
}

function readPackages(file) {
  try {
    return JSON.parse(readFileSync(file, "utf8")).packages;
  } catch {
    return undefined;
  }
}

function runNpm(cwd, args) {
  const options = { cwd, stdio: ["ignore", 2, 2] };
  const cli = process.env.npm_execpath;
  if (cli?.endsWith("npm-cli.js")) {
    return spawnSync(process.execPath, [cli, ...args], options);
  }
  return spawnSync("npm", args, { ...options, shell: process.platform === "win32" });
}

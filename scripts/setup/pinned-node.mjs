// Finds the Node version that package.json pins, whatever Node the machine has.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { readLock, root } from "./packages.mjs";

/** Makes Node load the packages' TypeScript sources instead of the last build. */
export const SOURCE_CONDITION = "--conditions=@tidegate/source";

/** Holds the Node of `npm start` until all packages are installed. npm never changes this directory. */
export const SERVICE_NODE = join(root, "node_modules", ".node");
/** The program, in a package of Node. */
export const NODE_FILE = process.platform === "win32" ? "bin/node.exe" : "bin/node";

const OLDEST = [22, 18];

/** Returns the version of Node in package-lock.json. */
export function pinnedVersion() {
  return readLock(root)["node_modules/node"].version;
}

/** Returns the path of the pinned Node if it is installed, or of this one if it is new enough, or undefined. */
export function findNode() {
  const pinned = join(root, "node_modules", "node", NODE_FILE);
  if (existsSync(pinned)) return pinned;
  if (isNewEnough(process.versions.node)) return process.execPath;
  const own = join(SERVICE_NODE, pinnedVersion(), NODE_FILE);
  return existsSync(own) ? own : undefined;
}

/** Returns the path of the Node to run. Ends the process with a message if none is new enough. */
export function pinnedNode() {
  const found = findNode();
  if (found !== undefined) return found;
  console.error(
    [
      `Tidegate needs Node ${OLDEST.join(".")} or newer, and this is Node ${process.versions.node}.`,
      `The npm package "node", which brings its own, has none for ${process.platform}-${process.arch}, or its`,
      "install script was not allowed to run (npm's ignore-scripts). Install a newer Node from https://nodejs.org.",
    ].join("\n"),
  );
  process.exit(1);
}

/** Returns whether this version, for example "20.11.1", can run TypeScript without a build. */
export function isNewEnough(version) {
  const [major, minor] = version.split(".").map(Number);
  if (major === 23) return minor >= 6;
  return major > OLDEST[0] || (major === OLDEST[0] && minor >= OLDEST[1]);
}

// Finds the Node version that scripts/runtime/package.json pins, whatever Node the machine has.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "./packages.mjs";

/** Makes Node load the packages' TypeScript sources instead of the last build. */
export const SOURCE_CONDITION = "--conditions=@tidegate/source";

const PINNED = join(
  root,
  "node_modules/node/bin",
  process.platform === "win32" ? "node.exe" : "node",
);
const OLDEST_MAJOR = 26;

/** Returns the path of the pinned Node or, if that is missing, of this one. Ends the process if that is too old. */
export function pinnedNode() {
  if (existsSync(PINNED)) return PINNED;
  if (isNewEnough(process.versions.node)) return process.execPath;

  console.error(
    [
      `Tidegate needs Node ${OLDEST_MAJOR} or newer, and this is Node ${process.versions.node}.`,
      `The npm package "node", which brings its own, has none for ${process.platform}-${process.arch}, or its`,
      "install script was not allowed to run (npm's ignore-scripts). Install a newer Node from https://nodejs.org.",
    ].join("\n"),
  );
  process.exit(1);
}

/** Returns whether this version, for example "20.11.1", can run the service and the tests. */
export function isNewEnough(version) {
  return Number.parseInt(version, 10) >= OLDEST_MAJOR;
}

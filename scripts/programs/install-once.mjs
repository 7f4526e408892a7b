// Runs the installer of a programming language, once for each version of a program or library.

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import { root } from "../setup/packages.mjs";
import { findOnPath } from "./find-on-path.mjs";

/** A directory for something that is installed. */
export function cacheDirectory(...names) {
  return join(root, "node_modules", ".cache", ...names);
}

/**
 * Runs `command` unless `directory` exists, which the command creates.
 * @param name the program or library, for messages.
 * @param remedy where the command can be installed from.
 * @returns the reason if that failed, else undefined.
 */
export function installOnce({ directory, name, command: [installer, ...args], remedy, env = {} }) {
  if (existsSync(directory)) return undefined;
  if (!isAbsolute(installer) && findOnPath(installer) === undefined)
    return `this machine has no ${installer}; install it from ${remedy}`;

  console.error(`Installing ${name}: once per clone; it takes up to some minutes ...`);
  const options = { env: { ...process.env, ...env }, stdio: ["ignore", 2, 2] };
  const { status } = spawnSync(installer, args, options);
  return status === 0 ? undefined : `${installer} could not install ${name}`;
}

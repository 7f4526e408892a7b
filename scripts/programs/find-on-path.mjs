// Finds a program as a shell does.

import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Returns the full path of a program on the PATH, or undefined. */
export function findOnPath(program, path = process.env.PATH ?? "") {
  return path
    .split(delimiter)
    .filter((directory) => directory !== "")
    .map((directory) => join(directory, process.platform === "win32" ? `${program}.exe` : program))
    .find(isExecutable);
}

export function isExecutable(file) {
  try {
    accessSync(file, constants.X_OK);
    return statSync(file).isFile();
  } catch {
    return false;
  }
}

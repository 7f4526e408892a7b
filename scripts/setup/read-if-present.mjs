import { readFileSync } from "node:fs";

/** Returns the text of a file, or undefined if there is no such file. */
export function readIfPresent(file) {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if (error.code === "ENOENT") return undefined;
    throw error;
  }
}

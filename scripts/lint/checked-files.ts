// Chooses the files for the checks in this folder. A file is checked unless unchecked-files.txt lists it, so a new file
// needs no entry anywhere. Paths start at the root of the repository.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { ROOT, read } from "../../test/tidy/repository-files.ts";

export const UNCHECKED_FILES: readonly string[] = read("scripts/lint/unchecked-files.txt")
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"));

export const isChecked = (path: string): boolean => !UNCHECKED_FILES.includes(path);

/** Tests are linted, but need no types. */
export const isSource = (path: string): boolean => !/(^|\/)tests?\//.test(path);

export const isJavaScript = (path: string): boolean => /\.([cm]?js|jsx)$/.test(path);

export const isGo = (path: string): boolean => path.endsWith(".go");

export const isPython = (path: string): boolean =>
  /\.pyi?$/.test(path) || /\bpython[\d.]*\b/.test(readShebang(path));

export const isShell = (path: string): boolean =>
  /\.(ba)?sh$/.test(path) || /\b(ba|da|k)?sh\b/.test(readShebang(path));

/** A script without an extension, such as .ci/run, names its language in its first line. */
function readShebang(path: string): string {
  const hasExtension = /[^/]\.\w+$/.test(path);
  if (hasExtension) return "";
  return /^#!.*/.exec(readFileSync(resolve(ROOT, path), "utf8"))?.[0] ?? "";
}

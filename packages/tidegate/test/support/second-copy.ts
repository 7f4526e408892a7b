// A second copy of the library, as a bundler makes one.

import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

const folder = temporaryFolder("copy");
cpSync(new URL("../../src", import.meta.url), folder, { recursive: true });
writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
// The sources import the hash function, which the build inlines.
symlinkSync(
  new URL("../../../../node_modules", import.meta.url),
  join(folder, "node_modules"),
  "junction",
);

/** Imports a module of the copy, by its path in src/. */
export function importCopy(file: string) {
  return import(pathToFileURL(join(folder, file)).href);
}

// The scenarios in this package.

import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

const ENDING = ".yaml";

/**
 * Returns the names of all scenarios, sorted.
 * @internal
 */
export function listScenarios(): readonly string[] {
  return readdirSync(folder())
    .filter((file) => file.endsWith(ENDING))
    .map((file) => file.slice(0, -ENDING.length))
    .sort();
}

/**
 * Returns the YAML file of a scenario, by its name in `listScenarios`.
 * @internal
 */
export function loadShippedScenario(name: string): Uint8Array {
  return readFileSync(join(folder(), name + ENDING));
}

/** The build moves this module, so the folder is found through the name of the package. */
function folder(): string {
  const manifest = createRequire(import.meta.url).resolve("tidegate-simulator/package.json");
  return join(manifest, "../scenarios");
}

// Runs test files side by side, and in the order of the plan. `node --test` would sort them by name, so that a slow
// file could start last. Runs on the pinned Node; test-runner.mjs passes the plan.

import { globSync } from "node:fs";
import { splitIntoBatches } from "./batches.mjs";
import { runPool } from "./pool.mjs";

const { patterns, exclude, alone, ...options } = JSON.parse(process.argv[2]);
const matched = new Set(patterns.flatMap((pattern) => globSync(pattern).sort()));
const files = [...matched.difference(findFiles(exclude))];
const unshared = alone === undefined ? matched : findFiles(alone);
const batches = splitIntoBatches(files, (file) => !unshared.has(file));
const failures = await runPool(batches.map((files) => ({ files })).values(), options);
process.exit(failures.length === 0 ? 0 : 1);

/** Throws if a pattern matches nothing, so that no list goes stale. */
function findFiles(patterns) {
  const stale = patterns.find((pattern) => globSync(pattern).length === 0);
  if (stale !== undefined) throw new Error(`No file matches ${stale} any more.`);
  return new Set(patterns.flatMap((pattern) => globSync(pattern)));
}

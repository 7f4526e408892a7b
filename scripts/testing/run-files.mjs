// Runs test files side by side, and in the order of the plan. `node --test` would sort them by name, so that a slow
// file could start last. Runs on the pinned Node; test-runner.mjs passes the plan.

import { globSync, readFileSync } from "node:fs";
import { splitIntoBatches } from "./batches.mjs";
import { runPool } from "./pool.mjs";

/** A file that sends traffic at a real rate says so in a comment. */
const NEEDS_MACHINE = /^\/\/ Needs the machine to itself\b/m;

const { patterns, exclude, alone, ...options } = JSON.parse(process.argv[2]);
const matched = new Set(patterns.flatMap((pattern) => globSync(pattern).sort()));
const files = [...matched.difference(findFiles(exclude))];
const unshared = alone === undefined ? matched : findFiles(alone);
const solo = files.filter((file) => NEEDS_MACHINE.test(readFileSync(file, "utf8")));
const others = files.filter((file) => !solo.includes(file));
const jobs = splitIntoBatches(others, (file) => !unshared.has(file)).map((files) => ({ files }));
const soloJobs = solo.map((file) => ({ files: [file] }));
const failures = await runPool(jobs.values(), { ...options, soloJobs });
process.exit(failures.length === 0 ? 0 : 1);

/** Throws if a pattern matches nothing, so that no list goes stale. */
function findFiles(patterns) {
  const stale = patterns.find((pattern) => globSync(pattern).length === 0);
  if (stale !== undefined) throw new Error(`No file matches ${stale} any more.`);
  return new Set(patterns.flatMap((pattern) => globSync(pattern)));
}

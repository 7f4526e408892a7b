// Runs test files side by side, each in a process of its own, and in the order of the plan. `node --test` would sort
// them by name, so that a slow file could start last. Runs on the pinned Node; test-runner.mjs passes the plan.

import { globSync } from "node:fs";
import { runPool } from "./pool.mjs";

const { patterns, exclude, ...options } = JSON.parse(process.argv[2]);
const files = new Set(patterns.flatMap((pattern) => globSync(pattern).sort()));
for (const pattern of exclude) {
  const excluded = globSync(pattern);
  if (excluded.length === 0) throw new Error(`No file matches ${pattern} any more.`);
  for (const file of excluded) files.delete(file);
}
const failures = await runPool(
  files.values().map((file) => ({ file })),
  options,
);
process.exit(failures.length === 0 ? 0 : 1);

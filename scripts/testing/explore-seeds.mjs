// Runs the random tests with fresh seeds until the time is over. Runs on the pinned Node; explore.mjs passes the plan.

import { randomInt } from "node:crypto";
import { runPool } from "./pool.mjs";
import { findRandomTests } from "./random-tests.mjs";

const { patterns, minutes, ...options } = JSON.parse(process.argv[2]);
const files = findRandomTests(patterns);
if (files.length === 0) {
  console.error(`No random test matches ${patterns.join(" ")}`);
  console.error("Name test files, or a pattern such as 'FOLDER/**/*.test.ts'.");
  process.exit(2);
}
const fullRuns = new Set();

/** Each file runs at its small size first, so that a short time reaches all. Full rounds follow, in a random order. */
function* drawJobs() {
  for (let full = false; ; full = true) {
    const order = files.map((file) => ({ file, seed: randomInt(2, 1e9) }));
    for (const { file, seed } of order.sort((a, b) => a.seed - b.seed)) {
      if (performance.now() > minutes * 60_000) return;
      if (full) fullRuns.add(file);
      const size = full ? { TIDEGATE_TEST_LONG: "1", TIDEGATE_TEST_RELEASE: "1" } : {};
      const env = { TIDEGATE_TEST_SEED: String(seed), ...size };
      yield { files: [file], seed, full, env };
    }
  }
}

console.log(`${files.length} files have random tests. No file starts after ${minutes} min.`);
const failures = await runPool(drawJobs(), options);
console.log(`${fullRuns.size} of the ${files.length} files ran at their full size.`);
for (const { job, name } of failures) {
  const { seed, full } = job;
  const [file] = job.files;
  console.log(`\nFailed: ${name}`);
  console.log(`Replay: npm ${full ? "run test:release" : "test"} -- --seed ${seed} ${file}`);
  console.log("Keep it: mend the fault, and add this to test/fixtures/failed-seeds.json:");
  console.log(`  ${JSON.stringify({ file, test: name, seed, full })}`);
}
process.exit(failures.length === 0 ? 0 : 1);

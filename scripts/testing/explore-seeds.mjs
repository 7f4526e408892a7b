// `node explore-seeds.mjs MINUTES [PATTERN…]`: runs the random tests with fresh seeds until the time is over.

import { randomInt } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { cacheDirectory } from "../programs/install-once.mjs";
import { findRandomTests } from "./random-tests.mjs";
import { fromRoot, runVitest } from "./run-vitest.mjs";

const ALL_TESTS = ["test/!(outside)/**/*.test.ts", "packages/*/test/**/*.test.ts"];
/** The files of one run share a seed. A larger group would go on for longer after the time is over. */
const FILES_PER_RUN = 6;
const RUN_TIMEOUT_MS = 20 * 60_000;
const RESULTS = cacheDirectory(`explore-${process.pid}.json`);

const [minutes, ...patterns] = process.argv.slice(2);
const files = findRandomTests(patterns.length > 0 ? patterns : ALL_TESTS);
if (files.length === 0) {
  console.error(`No random test matches ${patterns.join(" ")}`);
  console.error("Name test files, or a pattern such as 'FOLDER/**/*.test.ts'.");
  process.exit(2);
}

console.log(`${files.length} files have random tests. No file starts after ${minutes} min.`);
const failures = [];
const ranAtFullSize = new Set();
for (const { paths, full } of drawRuns(files)) {
  if (performance.now() > minutes * 60_000) break;
  failures.push(...(await runWithNewSeed(paths, full)));
  if (full) for (const path of paths) ranAtFullSize.add(path);
}

console.log(`${ranAtFullSize.size} of the ${files.length} files ran at their full size.`);
for (const failure of failures) printFailure(failure);
process.exit(failures.length === 0 ? 0 : 1);

/** Each file runs at its small size first, so that a short time reaches all. Rounds at full size follow without end. */
function* drawRuns(files) {
  for (const paths of drawGroups(files)) yield { paths, full: false };
  while (true) {
    for (const paths of drawGroups(files)) yield { paths, full: true };
  }
}

/** Divides all files into groups, in a random order. */
function* drawGroups(files) {
  const remaining = [...files];
  while (remaining.length > 0) {
    const group = [];
    while (group.length < FILES_PER_RUN && remaining.length > 0) {
      group.push(...remaining.splice(randomInt(remaining.length), 1));
    }
    yield group;
  }
}

/** Resolves with the failures, in the form of test/fixtures/failed-seeds.json. */
async function runWithNewSeed(paths, full) {
  const seed = randomInt(2, 1e9);
  const reporters = ["--reporter=./scripts/testing/reporter.mjs", "--reporter=json"];
  const options = [...reporters, `--outputFile.json=${RESULTS}`];
  const env = { ...process.env, TIDEGATE_TEST_LONG: "1", TIDEGATE_TEST_RELEASE: "1" };
  const code = await runVitest(
    { paths, options, seed: String(seed), isFullSize: full },
    env,
    RUN_TIMEOUT_MS,
  );

  const failed = readFailedTests().map(({ file, test }) => ({ file, test, seed, full }));
  rmSync(RESULTS, { force: true });

  // A crash or an unhandled rejection belongs to no test.
  if (code !== 0 && failed.length === 0) return [{ file: paths.join(" "), seed, full }];
  return failed;
}

function readFailedTests() {
  // If Vitest was killed, it has written no results.
  if (!existsSync(RESULTS)) return [];

  const { testResults = [] } = JSON.parse(readFileSync(RESULTS, "utf8"));
  return testResults.flatMap(({ name, assertionResults }) =>
    assertionResults
      .filter(({ status }) => status === "failed")
      .map(({ title }) => ({ file: fromRoot(name), test: title })),
  );
}

function printFailure(failure) {
  const { file, test, seed, full } = failure;
  console.log(`\nFailed: ${test ?? "an error outside the tests"}`);
  console.log(`Replay: npm run test:release -- ${full ? "--full " : ""}--seed ${seed} ${file}`);
  if (test === undefined) return;

  console.log("Keep it: mend the fault, and add this to test/fixtures/failed-seeds.json:");
  console.log(`  ${JSON.stringify(failure)}`);
}

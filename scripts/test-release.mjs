// `npm run test:release`: the checks and all tests, with all other programs. A workflow runs it each night, and before
// a release. An interrupted run continues where it has stopped. Paths choose a part, whose results count for the whole
// run too. With any other argument of `npm test`, nothing is recorded.

import { globSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ensurePackages, root } from "./setup/packages.mjs";
import { buildCommand } from "./testing/bundled-command.mjs";
import { checkAll } from "./testing/checks.mjs";
import { openResults, readResults, recordResult } from "./testing/release-results.mjs";
import { runNode } from "./testing/run-node.mjs";
import { REPORTER, readArguments } from "./testing/run-vitest.mjs";

const CHECKS = "types and linters";
const RELEASE_REPORTER = join(root, "scripts", "testing", "release-reporter.mjs");

ensurePackages();
const { paths, options, seed, isFullSize } = readArguments(process.argv.slice(2));
// Otherwise a mistyped path would start the whole run.
if (options.length > 0 && !options[0].startsWith("-")) {
  console.error(`There is no test file or folder ${options[0]}.`);
  process.exit(2);
}
if (seed !== undefined) options.push(`--seed=${seed}`);
if (isFullSize) options.push("--full");

const resultsFile = openResults();
const allFiles = globSync(["test/**/*.test.ts", "packages/*/test/**/*.test.ts"], {
  cwd: root,
  exclude: ["**/node_modules"],
});
const env = {
  ...process.env,
  TIDEGATE_TEST_RELEASE: "1",
  TIDEGATE_TEST_RESULTS: resultsFile,
};
// Services start from the bundle. A few named files use the sources, so that an edit needs no new build.
const namesOnlyFiles = paths.length > 0 && paths.every((path) => allFiles.includes(path));
if (!namesOnlyFiles) env.TIDEGATE_TEST_COMMAND = await buildCommand();

const isWholeRun = paths.length === 0 && options.length === 0;
const hasPassed = isWholeRun
  ? await runWhole()
  : await runFiles(paths.length > 0 ? paths : allFiles);
process.exit(hasPassed ? 0 : 1);

async function runWhole() {
  const remaining = findRemainingSteps();
  const doneCount = allFiles.filter((file) => !remaining.includes(file)).length;
  if (doneCount > 0) console.log(`${doneCount} of ${allFiles.length} files already have a result.`);

  if (remaining.includes(CHECKS))
    recordResult(resultsFile, { step: CHECKS, hasPassed: await checkAll() });
  await runFiles(remaining.filter((step) => step !== CHECKS));

  const failed = readResults(resultsFile).filter((result) => !result.hasPassed);
  const unfinished = findRemainingSteps();
  for (const { step } of failed) console.log(`Failed: ${step}`);
  console.log(`Failed steps: ${failed.length}. Steps without a result: ${unfinished.length}.`);

  // After a complete run, the next one starts from the beginning.
  if (unfinished.length === 0) rmSync(resultsFile);
  return failed.length === 0 && unfinished.length === 0;
}

function findRemainingSteps() {
  const done = new Set(readResults(resultsFile).map(({ step }) => step));
  return [CHECKS, ...allFiles].filter((step) => !done.has(step));
}

async function runFiles(files) {
  const outside = files.filter((path) => path.startsWith("test/outside"));
  const inside = files.filter((path) => !outside.includes(path));

  const hasInsidePassed = inside.length === 0 || (await runScript("test.mjs", "--long", ...inside));
  const hasOutsidePassed =
    outside.length === 0 || (await runScript("test-outside.mjs", ...outside));
  return hasInsidePassed && hasOutsidePassed;
}

async function runScript(script, ...args) {
  const reporters = [`--reporter=${REPORTER}`, `--reporter=${RELEASE_REPORTER}`];
  const command = [
    join(root, "scripts", script),
    ...args,
    ...(options.length > 0 ? options : reporters),
  ];
  return (await runNode(command, env, { isLauncher: true })) === 0;
}

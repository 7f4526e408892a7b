// `npm run test:outside`: installs other programs into node_modules/.cache, and tests Tidegate with them. Takes the
// arguments of `npm test`; without any, it chooses the files by the change. `--download` only fetches the programs
// that `npm test` does not share.

import {
  installDebianPrograms,
  installOtherPrograms,
  programEnvironment,
} from "./programs/test-programs.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { buildCommand } from "./testing/bundled-command.mjs";
import { findChangedFiles } from "./testing/changed-files.mjs";
import { chooseOutsideTests, findOutsideTests } from "./testing/outside-tests.mjs";
import { readArguments, runVitest } from "./testing/run-vitest.mjs";

const args = process.argv.slice(2);
if (args[0] === "--download") {
  exitOnProblem(installOtherPrograms());
  process.exit(0);
}

ensurePackages();
const debianProblem = installDebianPrograms();
const otherProblem = installOtherPrograms();
exitOnProblem(debianProblem ?? otherProblem);

const env = {
  ...process.env,
  ...programEnvironment(),
  TIDEGATE_TEST_OUTSIDE: "1",
  TIDEGATE_TEST_COMMAND: await buildCommand(),
};
const run = readArguments(args);
const isRelease = process.env.TIDEGATE_TEST_RELEASE === "1";
if (!isRelease && args.length === 0) run.paths = chooseByChange();
process.exit(await runVitest(run, env));

function exitOnProblem(problem) {
  if (problem === undefined) return;
  console.error(`The programs to test with could not be installed: ${problem}.`);
  process.exit(1);
}

function chooseByChange() {
  const changed = findChangedFiles();
  const chosen = chooseOutsideTests(changed);
  const all = findOutsideTests();

  console.log(
    `Changed files: ${changed.length}. Running ${chosen.length} of ${all.length} test files.`,
  );
  console.log("`npm run test:outside -- test/outside` runs all.");
  return chosen;
}

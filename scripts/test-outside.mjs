// `npm run test:outside`: installs other programs into node_modules/.cache, and tests Tidegate with them. Takes the
// arguments of `npm test`; without any, it runs the files that CI runs. `--download` only fetches their programs.

import {
  installAllPrograms,
  installUsualPrograms,
  programEnvironment,
} from "./programs/test-programs.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { buildCommand } from "./testing/bundled-command.mjs";
import { findChangedFiles } from "./testing/changed-files.mjs";
import { ALWAYS, chooseOutsideTests } from "./testing/outside-tests.mjs";
import { readArguments, runVitest } from "./testing/run-vitest.mjs";

const onlyDownloads = process.argv[2] === "--download";
const args = onlyDownloads ? [] : process.argv.slice(2);
const run = readArguments(args);
if (args.length === 0) run.paths = chooseOutsideTests(findChangedFiles());

const isRelease = process.env.TIDEGATE_TEST_RELEASE === "1";
const areUsual = run.paths.length > 0 && run.paths.every((path) => ALWAYS.includes(path));
const problem = areUsual && !isRelease ? installUsualPrograms() : installAllPrograms();
if (problem !== undefined) {
  console.error(`The programs to test with could not be installed: ${problem}.`);
  process.exit(1);
}
if (onlyDownloads) process.exit(0);

ensurePackages();
const env = {
  ...process.env,
  ...programEnvironment(),
  TIDEGATE_TEST_OUTSIDE: "1",
  TIDEGATE_TEST_COMMAND: await buildCommand(),
};
if (args.length === 0) console.log("`npm run test:outside -- test/outside` runs all files.");
process.exit(await runVitest(run, env));

// `npm test`: installs missing packages, checks the types, lints the changed files, and runs the quick tests, which
// need only npm packages and Redis. Other arguments (files, or options of Vitest) run only those tests, without the
// checks.
// `--long` adds the slow tests, checks all files, and starts services from the bundle.
// `--seed 42` gives the random tests another seed, and `--full` their full size. In the folder of a package, only its
// tests run.

import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages } from "./setup/packages.mjs";
import { buildCommand } from "./testing/bundled-command.mjs";
import { checkAll, checkChanges } from "./testing/checks.mjs";
import { fromRoot, readArguments, runVitest } from "./testing/run-vitest.mjs";

ensurePackages();
const isLong = process.argv.includes("--long");
const given = process.argv.slice(2).filter((argument) => argument !== "--long");
const env = { ...process.env, ...redisEnvironment(), TIDEGATE_TEST_LONG: isLong ? "1" : undefined };

/** Empty for the whole repository. */
const folder = fromRoot(".");
let haveChecksPassed = true;
if (given.length === 0 && folder === "") {
  haveChecksPassed = await (isLong ? checkAll() : checkChanges());
  if (!haveChecksPassed)
    console.log("The checks above failed, so this run will fail. The tests run anyway.");
  if (isLong) env.TIDEGATE_TEST_COMMAND = await buildCommand();
}

const run = readArguments(given);
if (run.paths.length === 0) {
  // A slow file runs only with `--long`, or if it is named.
  if (!isLong) run.options.push("--project=quick*");
  if (folder !== "") run.paths.push(`${folder}/`);
}
const status = await runVitest(run, env);

const seconds = Math.round(performance.now() / 1_000);
console.log(`The run took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`);
if (!isLong) console.log("`npm test -- --long` also runs the slow tests, as CI does.");
process.exit(status === 0 && !haveChecksPassed ? 1 : status);

function redisEnvironment() {
  if (process.env.TIDEGATE_TEST_WITHOUT_REDIS === "1") {
    console.log("TIDEGATE_TEST_WITHOUT_REDIS=1: the tests that need redis-server are skipped.");
    return {};
  }
  return { TIDEGATE_REDIS_SERVER: ensureRedisServer() };
}

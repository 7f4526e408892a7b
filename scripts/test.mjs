// `npm test`: installs missing packages, checks the types, lints the changed files, and runs the quick tests, which
// need only npm packages and Redis. Other arguments (files, or options of Node's test runner) run only those tests,
// without the checks.
// `--long` adds the slow tests, checks all files, and starts services from the bundle.
// `--seed 42` gives the random tests another seed. In the folder of a package, only its tests run.
// `--watch` runs the tests again after each change.

import { relative, sep } from "node:path";
import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { buildCommand } from "./testing/bundled-command.mjs";
import { checkAll, checkChanges } from "./testing/checks.mjs";
import {
  endWithNpm,
  PARALLEL,
  PARALLEL_SLOW,
  runTests,
  TESTS,
  watchTests,
} from "./testing/test-runner.mjs";

/** Only `--long` runs these, unless they are named. Each of the five systems keeps tests on real servers without it. */
const SLOW = ["test/!(outside)/**/*.slow.test.ts", "packages/*/test/**/*.slow.test.ts"];

ensurePackages();
endWithNpm();
const isLong = process.argv.includes("--long");
const isWatching = process.argv.includes("--watch");
const env = { ...process.env, ...redisEnvironment(), TIDEGATE_TEST_LONG: isLong ? "1" : undefined };

const given = process.argv.slice(2).filter((argument) => !["--long", "--watch"].includes(argument));
/** npm starts the script of a package in its folder. Empty for the whole repository. */
const folder = relative(root, process.cwd()).replaceAll(sep, "/");
let failed = false;
if (given.length === 0 && folder === "") {
  failed = !(await (isLong ? checkAll() : checkChanges()));
  if (failed) console.log("The checks above failed, so this run will fail. The tests run anyway.");
  if (isLong && !isWatching) env.TIDEGATE_TEST_COMMAND = await buildCommand();
}
// The slow files start first, so that no core idles at the end.
const size = isLong
  ? { all: [...SLOW, ...TESTS], parallel: PARALLEL_SLOW, timeoutMinutes: 30 }
  : { all: TESTS, exclude: SLOW, parallel: PARALLEL, timeoutMinutes: 15 };
const all = folder === "" ? size.all : [`${folder}/test/**/*.test.ts`];
const run = isWatching ? watchTests : runTests;
const status = await run({ alone: SLOW, ...size, given, all, folder, env });
const seconds = Math.round(performance.now() / 1_000);
console.log(`The run took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`);
if (!isLong) console.log("`npm test -- --long` also runs the slow tests, as CI does.");
process.exit(status !== 0 ? status : failed ? 1 : 0);

function redisEnvironment() {
  if (process.env.TIDEGATE_TEST_WITHOUT_REDIS === "1") {
    console.log("TIDEGATE_TEST_WITHOUT_REDIS=1: the tests that need redis-server are skipped.");
    return {};
  }
  const server = ensureRedisServer();
  if (server === undefined) process.exit(1);
  return { TIDEGATE_REDIS_SERVER: server };
}

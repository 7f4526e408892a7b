// `npm test`: installs missing packages, checks types and lint, and runs the tests that need only npm packages and
// Redis, at a small size. Other arguments (files, or options of Node's test runner) run only those tests, without the
// checks.
// `--long` runs the tests at their full size, and adds the slow ones and the packed packages.
// `--seed 42` gives the random tests another seed. In the folder of a package, only its tests run.
// `--watch` runs the tests again after each change.

import { join, relative, sep } from "node:path";
import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import {
  endWithNpm,
  PARALLEL,
  runNode,
  runTests,
  TESTS,
  watchTests,
} from "./testing/test-runner.mjs";

/** Only `--long` runs these, unless they are named. Each of the five systems keeps tests on real servers without it. */
const SLOW = ["test/!(outside)/**/*.slow.test.ts", "packages/*/test/**/*.slow.test.ts"];

ensurePackages();
endWithNpm();
const isLong = process.argv.includes("--long");
const env = { ...process.env, ...redisEnvironment(), TIDEGATE_TEST_LONG: isLong ? "1" : undefined };

const given = process.argv.slice(2).filter((argument) => !["--long", "--watch"].includes(argument));
/** npm starts the script of a package in its folder. Empty for the whole repository. */
const folder = relative(root, process.cwd()).replaceAll(sep, "/");
let failed = false;
if (given.length === 0 && folder === "") {
  for (const project of ["tsconfig.json", "tsconfig.dashboard.json"]) {
    failed = !(await step(`Types (${project})`, "typescript/bin/tsc", ["-p", project])) || failed;
  }
  failed =
    !(await step("Lint and format (biome)", "@biomejs/biome/bin/biome", ["check", "."])) || failed;
  if (isLong) {
    failed =
      !(await step(
        "Imports (dependency-cruiser)",
        "dependency-cruiser/bin/dependency-cruiser.mjs",
        ["packages"],
      )) || failed;
    failed = !(await step("Unused code (knip)", "knip/bin/knip.js", [])) || failed;
  }
  if (failed) console.log("The checks above failed, so this run will fail. The tests run anyway.");
}
// The slow files start first, so that no core idles at the end.
const size = isLong
  ? { all: [...SLOW, ...TESTS], timeoutMinutes: 20 }
  : { all: TESTS, exclude: SLOW, timeoutMinutes: 5 };
const all = folder === "" ? size.all : [`${folder}/test/**/*.test.ts`];
const run = process.argv.includes("--watch") ? watchTests : runTests;
const status = await run({ parallel: PARALLEL, alone: SLOW, ...size, given, all, folder, env });
const seconds = Math.round(performance.now() / 1_000);
console.log(`The run took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`);
if (!isLong)
  console.log(
    "`npm run test:long` also runs the slow tests, and the random ones at their full size.",
  );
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

async function step(title, bin, args) {
  console.log(title);
  return (await runNode([join(root, "node_modules", bin), ...args], env)) === 0;
}

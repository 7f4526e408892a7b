// `npm test`: installs missing packages, checks types and lint, and runs every test that needs only npm packages and
// Redis. `--fast` runs only the quick tests, which need no Redis. Other arguments (files, or options of Node's test
// runner) run only those tests, without the checks.

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { ensurePackages, root } from "./shared/packages.mjs";
import { ensureRedisServer } from "./shared/redis-server.mjs";
import { testRunnerArguments } from "./shared/test-arguments.mjs";
import { endWithNpm, runNode, runTests } from "./shared/test-runner.mjs";

const TESTS = ["packages/*/test/**/*.test.ts", "test/!(outside)/**/*.test.ts"];
/** No test of these starts another process. */
const FAST_TESTS = [
  "packages/tidegate/test/**/*.test.ts",
  "packages/server/test/{config,grpc,http,telemetry}/*.test.ts",
  "test/tidy/*.test.ts",
];

ensurePackages();
endWithNpm();
const env = { ...process.env, ...redisEnvironment() };

const given = process.argv.slice(2);
const isFast = given.includes("--fast");
if (isFast && given.length > 1) {
  console.error(`--fast has its own tests and takes no other argument; got ${given.join(" ")}`);
  process.exit(2);
}
let failed = false;
if (given.length === 0 || isFast) {
  for (const project of ["tsconfig.json", "tsconfig.dashboard.json"]) {
    failed = !(await step(`Types (${project})`, "typescript/bin/tsc", ["-p", project])) || failed;
  }
  failed =
    !(await step("Lint and format (biome)", "@biomejs/biome/bin/biome", ["check", "."])) || failed;
  if (failed) console.log("The checks above failed, so this run will fail. The tests run anyway.");
}
// Many tests wait for servers, so twice as many files as cores keep the cores busy.
const parallel = Math.min(2 * availableParallelism(), 8);
const all = isFast ? FAST_TESTS : TESTS;
const args = testRunnerArguments(isFast ? [] : given, all);
const status = await runTests({ parallel, args, env });
const seconds = Math.round(performance.now() / 1_000);
console.log(`npm test took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`);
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

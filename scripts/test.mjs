// `npm test`: installs missing packages, checks types and lint, and runs the tests that need only npm packages and
// Redis, at a small size. `--fast` runs only the quick tests, which need no Redis. Other arguments (files, or options
// of Node's test runner) run only those tests, without the checks.
// `npm run test:long` passes `--long` first: the tests that have a full size, at that size, and the packed packages.

import { readdirSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { endWithNpm, runNode, runTests } from "./testing/test-runner.mjs";

const TESTS = [
  "packages/*/test/**/*.test.ts",
  "test/!(outside|project)/**/*.test.ts",
  "test/project/!(package)/*.test.ts",
];
const PACKAGE_TESTS = "test/project/package/*.test.ts";
/** No test of these starts another process. */
const FAST_TESTS = [
  "packages/{tidegate,quota,schema,simulator}/test/**/*.test.ts",
  "packages/server/test/{config,doors/grpc,doors/http,telemetry}/*.test.ts",
  "test/tidy/*.test.ts",
];

ensurePackages();
endWithNpm();
const isLong = process.argv[2] === "--long";
const env = { ...process.env, ...redisEnvironment(), TIDEGATE_TEST_LONG: isLong ? "1" : undefined };

const given = process.argv.slice(isLong ? 3 : 2);
const isFast = given.includes("--fast");
if (isFast && given.length > 1) {
  console.error(`--fast has its own tests and takes no other argument; got ${given.join(" ")}`);
  process.exit(2);
}
let failed = false;
if (!isLong && (given.length === 0 || isFast)) {
  for (const project of ["tsconfig.json", "tsconfig.dashboard.json"]) {
    failed = !(await step(`Types (${project})`, "typescript/bin/tsc", ["-p", project])) || failed;
  }
  failed =
    !(await step("Lint and format (biome)", "@biomejs/biome/bin/biome", ["check", "."])) || failed;
  if (failed) console.log("The checks above failed, so this run will fail. The tests run anyway.");
}
// Many tests wait for servers, so twice as many files as cores keep the cores busy.
const parallel = Math.min(2 * availableParallelism(), 8);
const size = isLong ? { all: longTests(), timeoutMinutes: 20 } : { all: TESTS, timeoutMinutes: 5 };
const chosen = isFast ? { given: [], all: FAST_TESTS } : { given };
const status = await runTests({ parallel, ...size, ...chosen, env });
const seconds = Math.round(performance.now() / 1_000);
console.log(`The run took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`);
if (!isLong)
  console.log(
    "`npm run test:long` runs the skipped tests, and the random ones at their full size.",
  );
process.exit(status !== 0 ? status : failed ? 1 : 0);

/** Leaves out the files that `npm test` runs whole, unless the arguments select tests. */
function longTests() {
  if (given.length > 0) return [...TESTS, PACKAGE_TESTS];
  const sized = [
    ...readdirSync(join(root, "packages")).map((name) => `packages/${name}/test`),
    "test",
  ]
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true }).map((name) => join(folder, name)),
    )
    .filter(
      (file) =>
        file.endsWith(".test.ts") &&
        /from "[^"]*\/size\.ts"/.test(readFileSync(join(root, file), "utf8")),
    );
  return [...sized, PACKAGE_TESTS];
}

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

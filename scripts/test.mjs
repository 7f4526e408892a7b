// `npm test`: installs missing packages, checks types and lint, and runs the tests that need only npm packages and
// Redis, at a small size. `--fast` runs only the quick tests, which need no Redis. Other arguments (files, or options
// of Node's test runner) run only those tests, without the checks.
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

/** The slowest files start first, so that no core idles at the end. */
const LONG_TESTS = [
  "test/behaviour/simulations/*.test.ts",
  "test/behaviour/integration/differential.test.ts",
  "test/project/package/*.test.ts",
  "test/project/docs/*.test.ts",
  "test/behaviour/**/*.test.ts",
  "packages/tidegate/test/{sqlite*,stores/{rows,sql,cloudflare}/*}.test.ts",
  "packages/{server,simulator}/test/**/*.test.ts",
  ...TESTS,
];
/**
 * Only `--long` runs these files, unless they are named. They start many processes, work at a large scale, or test the
 * pages and the examples. Each of the five systems keeps tests on real servers in the short run.
 */
const ONLY_LONG = [
  "test/project/{bench,examples,package}/*",
  "test/project/docs/!(contents|generated-files).test.ts",
  "test/behaviour/{combinations,compatibility,seeds,simulations,soak}/*",
  "test/behaviour/races/!(reservations).test.ts",
  "test/behaviour/integration/{usage-at-scale,drop-in,foreign-values,exactness}.test.ts",
  "test/behaviour/ai/endings.test.ts",
  "packages/*/test/**/*.{restarts,crashes,histories,fuzz,differential,overload,night,pairs,backend}.test.ts",
  "packages/*/test/**/*.{many-*,large-*,cut-files,lost-batches,wrong-clock}.test.ts",
  "packages/server/test/{cli/ratelimit/*,node/peers/service-gossip.*,frontends/reuse-port.*}",
  "packages/simulator/test/{checks/*,envoys/*,simulate*.test.ts}",
  "packages/tidegate/test/coordination/gossip/state-transfer/*",
  "packages/tidegate/test/{middleware/nest,stores/rows/saved-store,stores/cloudflare/in-objects}.test.ts",
  "packages/tidegate/test/algorithms/algorithms.{answers,clock-steps,given-back,flags}.test.ts",
  // Several services or applications.
  "test/behaviour/faults/faults.test.ts",
  "test/project/scripts/{scripts,running-tests}.test.ts",
  "packages/dashboard-agent/test/join-dashboard.test.ts",
  "packages/client/test/create-client.middleware.test.ts",
  "packages/server/test/{service.leases,configuration-reload,node/applications,node/counts/saved-counts}.test.ts",
  "packages/server/test/cli/{serve/serve,migrate/migrate,admin/top-report}.test.ts",
  "packages/server/test/frontends/envoy/{quota,ratelimit}/*",
  // Long stretches of simulated traffic.
  "packages/server/test/cli/simulate/replay-log.test.ts",
  "packages/tidegate/test/coordination/gossip/{index.regions,membership/joining,replication/resets}.test.ts",
  "packages/*/test/**/{recorder.crowd,schedule.paces,limit-fetch.quotas,idle-time}.test.ts",
];
/** None of these needs Redis. The tests of SQLite start other processes, which takes too long. */
const FAST_TESTS = [
  "packages/{tidegate,envoy-quota,schema,simulator}/test/**/!(sqlite*).test.ts",
  "packages/server/test/configuration.*.test.ts",
  "packages/server/test/{config,frontends/grpc,frontends/http,telemetry}/*.test.ts",
  "test/tidy/*.test.ts",
];

ensurePackages();
endWithNpm();
const isLong = process.argv.includes("--long");
const env = { ...process.env, ...redisEnvironment(), TIDEGATE_TEST_LONG: isLong ? "1" : undefined };

const given = process.argv.slice(2).filter((argument) => !["--long", "--watch"].includes(argument));
const isFast = given.includes("--fast");
/** npm starts the script of a package in its folder. Empty for the whole repository. */
const folder = relative(root, process.cwd()).replaceAll(sep, "/");
if (isFast && given.length > 1) {
  console.error(`--fast has its own tests and takes no other argument; got ${given.join(" ")}`);
  process.exit(2);
}
let failed = false;
if ((given.length === 0 && folder === "") || isFast) {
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
const size = isLong
  ? { all: LONG_TESTS, timeoutMinutes: 20 }
  : { all: TESTS, exclude: ONLY_LONG, timeoutMinutes: 5 };
const all = folder === "" ? size.all : [`${folder}/test/**/*.test.ts`];
const chosen = isFast ? { given: [], all: FAST_TESTS } : { given, all, folder };
const run = process.argv.includes("--watch") ? watchTests : runTests;
const status = await run({ parallel: PARALLEL, alone: ONLY_LONG, ...size, ...chosen, env });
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

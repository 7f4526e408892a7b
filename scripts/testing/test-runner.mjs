// Runs Node's test runner, or another step of the tests, on the pinned Node; passes signals on to it.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { availableParallelism, constants } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { fileURLToPath } from "node:url";
import { whenOrphaned } from "../setup/orphaned.mjs";
import { root } from "../setup/packages.mjs";
import { pinnedNode, SOURCE_CONDITION } from "../setup/pinned-node.mjs";
import { defaultOptions, testRunnerArguments } from "./test-arguments.mjs";
import { runOnChanges } from "./watch.mjs";

/** Node's compile cache. A process of the tests starts in two thirds of the time with it. */
const COMPILED = join(root, "node_modules", ".cache", "compiled");

/** The tests that need only npm packages and Redis. */
export const TESTS = ["test/!(outside)/**/*.test.ts", "packages/*/test/**/*.test.ts"];
/** One process more than there are cores, because some tests wait for servers. More would only slow each other. */
export const PARALLEL = Math.min(availableParallelism() + 1, 8);
/** The slow tests, and those of other programs, also wait for real timeouts. */
export const PARALLEL_SLOW = PARALLEL + 1;

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"];

let running;

/** Ends the process if npm was killed. Call it first. */
export function endWithNpm() {
  whenOrphaned(() => {
    running?.kill("SIGTERM");
    process.exit(143);
  });
}

/**
 * Runs tests, at most `parallel` processes at a time; resolves with the exit code. The summary is printed last.
 * @param given the user's arguments. Without any, `all` runs in its order, with a line for each file.
 * @param exclude patterns of files that such a run leaves out.
 * @param alone patterns of files that get a process of their own in such a run; the others share some. Default: all.
 * @param folder where the paths of `given` start, if not at the root of the repository.
 * @param timeoutMinutes ends a process that hangs. It must be enough for a whole batch on a very busy machine.
 */
export function runTests({
  parallel,
  given,
  folder,
  all,
  exclude = [],
  alone,
  timeoutMinutes,
  env,
}) {
  if (given.length === 0)
    return runPlan(
      "run-files.mjs",
      { patterns: all, exclude, alone, parallel, timeoutMinutes },
      env,
    );
  const args = testRunnerArguments(given, all, folder);
  const seedOption = args.find((one) => one.startsWith("--seed"));
  const seed = seedOption === undefined ? {} : { TIDEGATE_TEST_SEED: readSeed(seedOption) };
  return runNode(
    [
      SOURCE_CONDITION,
      "--test",
      `--test-concurrency=${parallel}`,
      "--test-reporter=spec",
      ...defaultOptions(given, timeoutMinutes),
      ...args.filter((one) => one !== seedOption),
    ],
    { ...env, ...seed },
  );
}

/** Runs the tests again after each change, until a signal ends the process. */
export function watchTests(options) {
  for (const signal of SIGNALS)
    process.on(signal, () => {
      running?.kill(signal);
      process.exit(128 + constants.signals[signal]);
    });
  // A test may stand outside the repository.
  const files = options.given.filter((path) => isAbsolute(path) && existsSync(path));
  return runOnChanges([root, ...files.map(dirname)], () => runTests(options));
}

function readSeed(option) {
  const seed = option.slice("--seed=".length);
  if (/^-?\d{1,10}$/.test(seed)) return seed;
  console.error(`--seed must be a whole number, such as 42; got ${JSON.stringify(seed)}`);
  process.exit(2);
}

/** Runs a program of this folder, which gets the plan as JSON; resolves with the exit code. */
export function runPlan(program, plan, env) {
  const file = fileURLToPath(new URL(program, import.meta.url));
  return runNode([SOURCE_CONDITION, file, JSON.stringify(plan)], env);
}

/** Runs the pinned Node in the repository; resolves with the exit code. */
export function runNode(args, env) {
  const node = pinnedNode();
  // Set by an outer test runner, if there is one; the tests would then report to it.
  const { NODE_TEST_CONTEXT: _outer, ...rest } = env;
  const own = { NODE_COMPILE_CACHE: COMPILED, ...rest };
  return new Promise((resolve) => {
    const child = spawn(node, args, { cwd: root, env: own, stdio: "inherit" });
    running = child;
    const forward = (signal) => child.kill(signal);
    for (const signal of SIGNALS) process.on(signal, forward);
    child.on("error", (error) => {
      console.error(`${node} could not be run: ${error.message}`);
      resolve(1);
    });
    child.on("exit", (code, signal) => {
      for (const name of SIGNALS) process.off(name, forward);
      if (signal !== null) process.exit(128 + constants.signals[signal]);
      resolve(code);
    });
  });
}

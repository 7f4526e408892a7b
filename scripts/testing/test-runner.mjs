// Runs Node's test runner, or another step of the tests, on the pinned Node; passes signals on to it.

import { spawn } from "node:child_process";
import { constants } from "node:os";
import { join } from "node:path";
import { whenOrphaned } from "../setup/orphaned.mjs";
import { root } from "../setup/packages.mjs";
import { pinnedNode, SOURCE_CONDITION } from "../setup/pinned-node.mjs";
import { testRunnerArguments } from "./test-arguments.mjs";

/** Node's compile cache. Each test file is a process of its own, and starts in two thirds of the time with it. */
const COMPILED = join(root, "node_modules", ".cache", "compiled");

let running;

/** Ends the process if npm was killed. Call it first. */
export function endWithNpm() {
  whenOrphaned(() => {
    running?.kill("SIGTERM");
    process.exit(143);
  });
}

/**
 * Runs tests, at most `parallel` files at a time; resolves with the exit code. The summary is printed last.
 * @param given the user's arguments. Without any, `all` runs, and prints a line for each file instead of each test.
 * @param timeoutMinutes ends a test that hangs. At least 30 times what the slowest test takes on a quiet machine.
 */
export function runTests({ parallel, given, all, timeoutMinutes, env }) {
  const reporter = given.length === 0 ? new URL("file-reporter.mjs", import.meta.url) : "spec";
  return runNode(
    [
      SOURCE_CONDITION,
      // Node's module.stripTypeScriptTypes, which test/tidy uses.
      "--disable-warning=ExperimentalWarning",
      "--test",
      `--test-concurrency=${parallel}`,
      `--test-reporter=${reporter}`,
      `--test-timeout=${timeoutMinutes * 60_000}`,
      // A failed test may leave a connection open. Its file would never end.
      "--test-force-exit",
      `--import=${new URL("blocking-output.mjs", import.meta.url)}`,
      ...testRunnerArguments(given, all),
    ],
    env,
  );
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
    const signals = ["SIGINT", "SIGTERM", "SIGHUP"];
    for (const signal of signals) process.on(signal, forward);
    child.on("error", (error) => {
      console.error(`${node} could not be run: ${error.message}`);
      resolve(1);
    });
    child.on("exit", (code, signal) => {
      for (const name of signals) process.off(name, forward);
      if (signal !== null) process.exit(128 + constants.signals[signal]);
      resolve(code);
    });
  });
}

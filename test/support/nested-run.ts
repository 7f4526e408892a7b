// Runs tests in a Vitest of their own, if they need another directory, other packages or another network.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { ROOT } from "../tidy/repository-files.ts";
import { userEnvironment } from "./packed.ts";
import { temporaryFolder } from "./temporary-folder.ts";

export interface NestedRun {
  /** From the root of the repository. */
  readonly files: readonly string[];
  /** The working directory of the tests. Default: the root of the repository. */
  readonly cwd?: string;
  /** Variables beside those of a user. */
  readonly env?: NodeJS.ProcessEnv;
  /** The URLs of modules that Node loads before each file. */
  readonly imports?: readonly string[];
  /** A program with its arguments, which runs the command that follows them. */
  readonly wrapper?: readonly string[];
}

/** Returns how many tests have passed. If one fails, it rejects with Vitest's report, which names the test. */
export async function runNested(run: NestedRun): Promise<number> {
  const { files, cwd = ROOT, env, imports = [], wrapper = [] } = run;
  const resultFile = join(temporaryFolder("nested"), "result.json");
  const [program, ...args] = [
    ...wrapper,
    process.execPath,
    join(ROOT, "node_modules/vitest/vitest.mjs"),
    "run",
    `--root=${ROOT}`,
    `--config=${join(import.meta.dirname, "nested-run.config.mjs")}`,
    "--tags-filter=!long && !release",
    "--reporter=dot",
    "--reporter=json",
    `--outputFile.json=${resultFile}`,
  ];
  const settings = { TIDEGATE_TEST_NESTED_RUN: JSON.stringify({ files, imports }) };

  const child = spawn(program!, args, { cwd, env: { ...userEnvironment, ...env, ...settings } });
  const [[status], output, errors] = await Promise.all([
    once(child, "close"),
    text(child.stdout),
    text(child.stderr),
  ]);
  assert.equal(status, 0, output + errors);

  const { testResults, numPassedTests } = JSON.parse(readFileSync(resultFile, "utf8"));
  assert.equal(testResults.length, files.length, `not all of these have run: ${files.join(", ")}`);
  return numPassedTests;
}

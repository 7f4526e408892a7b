// Runs each random test again with the seeds that have failed it. `npm run explore` prints the entries of the list.
// @module-tag release

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { ROOT, read } from "../../tidy/repository-files.ts";

interface FailedSeed {
  readonly file: string;
  readonly test: string;
  readonly seed: number;
  /** Whether it has failed at the full size. */
  readonly full: boolean;
}

const FAILED: FailedSeed[] = JSON.parse(read("test/fixtures/failed-seeds.json"));

for (const { file, test: name, seed, full } of FAILED) {
  test(`seed ${seed}: ${name}`, { skip: withoutRedis }, async () => {
    const escaped = name.replace(/[^\w ]/g, "\\$&");
    const options = ["--long", `--seed=${seed}`, `--testNamePattern=(^| )${escaped}$`];
    const args = ["scripts/test.mjs", ...options, ...(full ? ["--full"] : []), file];
    const env = { ...process.env, FORCE_COLOR: "0" };

    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT, env }).catch(
      (error) => assert.fail(error.stdout + error.stderr),
    );

    assert.ok(
      /^[1-9]\d* passed, 0 failed/m.test(stdout),
      `${file} has no test of this name:\n${stdout}`,
    );
  });
}

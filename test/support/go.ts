// Runs Go's tools.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../tidy/repository-files.ts";

/** Runs a shell command in a module of the repository, and returns its output. */
export async function runInModule(
  module: string,
  command: string,
  variables = {},
): Promise<string> {
  const options = { cwd: join(ROOT, module), env: { ...process.env, ...variables } };
  const { stdout } = await promisify(execFile)("sh", ["-c", command], options).catch((error) =>
    assert.fail(error.stdout + error.stderr),
  );
  return stdout;
}

// Runs a linter or a type checker.

import { spawnSync } from "node:child_process";
import { ROOT } from "../../test/tidy/repository-files.ts";

interface Options {
  readonly cwd?: string;
  /** Set for a tool that prints its findings, but still exits with 0. */
  readonly failsOnOutput?: boolean;
}

/** Returns the tool's output as one problem if it has failed, and no problem otherwise. */
export function runTool(
  program: string,
  args: readonly string[],
  { cwd = ROOT, failsOnOutput = false }: Options = {},
): string[] {
  const { status, error, stdout, stderr } = spawnSync(program, args, {
    cwd,
    encoding: "utf8",
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  if (error !== undefined) return [`${program} could not be run: ${error.message}`];

  const output = stdout + stderr;
  const hasFailed = status !== 0 || (failsOnOutput && output !== "");
  return hasFailed ? [output || `${program} failed without a message.`] : [];
}

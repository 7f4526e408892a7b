// Lints shell scripts with ShellCheck.

import { isShell } from "./checked-files.ts";
import { runTool } from "./run-tool.ts";

/** Returns the problems of the shell scripts among these files. */
export function checkShell(paths: readonly string[]): string[] {
  const scripts = paths.filter(isShell);
  return scripts.length === 0 ? [] : runTool("shellcheck", scripts);
}

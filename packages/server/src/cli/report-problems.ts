// Prints the problems and warnings of a configuration.

import { CommanderError } from "commander";
import { type FileProblem, formatProblem } from "tidegate-schema";
import { type Context, EXIT } from "./context.ts";

/** Ends a command. Prints each problem on a line, as compilers do, then the warnings and the number of problems. */
export function failWithProblems(
  { problems, warnings = [] }: { problems: readonly FileProblem[]; warnings?: readonly string[] },
  { stderr }: Context,
  hint = "docs/configuration.md explains every key and variable.",
): never {
  for (const problem of problems) stderr.write(`${formatProblem(problem)}\n`);
  reportWarnings(warnings, stderr);
  stderr.write(`\n${problems.length} ${problems.length === 1 ? "problem" : "problems"}. ${hint}\n`);
  throw new CommanderError(EXIT.unusable, "tidegate.problems", hint);
}

/** Prints each warning on a line. */
export function reportWarnings(warnings: readonly string[], stderr: Context["stderr"]): void {
  for (const warning of warnings) stderr.write(`warning: ${warning}\n`);
}

// Finds and reads the scenario of `tidegate simulate`: a file, or one of those that ship with the simulator.

import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { didYouMean, show } from "tidegate/internal/options";
import { whyUnreadable } from "tidegate-schema";
import {
  type LoadedScenario,
  listScenarios,
  loadLog,
  loadShippedScenario,
  readScenario,
} from "tidegate-simulator";
import { CommandError, type Context } from "../context.ts";
import { failWithProblems } from "../report-problems.ts";

const LOG_FILE_NAME = /\.(log|gz|[ct]sv|jsonl)\b/;
export const LOG_REMEDY =
  'To replay a log, add a limit such as --limit "token-bucket capacity=100 refill=100/m", or --policy with a name ' +
  "from tidegate.yaml.";

/** Loads a scenario. Ends the command if it is missing or invalid. */
export function loadScenario(nameOrPath: string, context: Context): LoadedScenario {
  const { directory } = context;
  const isShipped = listScenarios().includes(nameOrPath);
  const bytes = readScenarioBytes(nameOrPath, () =>
    isShipped ? loadShippedScenario(nameOrPath) : readFileSync(resolve(directory, nameOrPath)),
  );

  // Paths in a scenario are relative to its file.
  const folder = isShipped ? directory : dirname(resolve(directory, nameOrPath));
  const parsed = readScenario(nameOrPath, bytes, (log) => readFileSync(resolve(folder, log)));
  if ("scenario" in parsed) return parsed;

  // The user may have passed a log, and forgotten --limit.
  if (LOG_FILE_NAME.test(nameOrPath) || parsesAsLog(bytes)) {
    throw new CommandError(`${JSON.stringify(nameOrPath)} is a log, and no scenario`, LOG_REMEDY);
  }
  failWithProblems(parsed, context, "docs/scenarios.md explains every key.");
}

function parsesAsLog(bytes: Uint8Array): boolean {
  const logOrProblem = loadLog(() => bytes);
  return !("wrong" in logOrProblem);
}

/** If `read` fails, the error suggests the built-in scenarios. */
function readScenarioBytes(nameOrPath: string, read: () => Uint8Array): Uint8Array {
  try {
    return read();
  } catch (error) {
    const names = listScenarios();
    const reason = whyUnreadable(error);
    const hint = didYouMean(nameOrPath, names) ?? `the built-in scenarios are ${names.join(", ")}`;
    throw new CommandError(`the scenario ${show(nameOrPath)} cannot be read: ${reason}; ${hint}`);
  }
}

/** Returns the names and titles of the built-in scenarios. */
export function formatScenarioList(): string {
  const names = listScenarios();
  const width = Math.max(...names.map((name) => name.length));
  const lines = names.map((name) => {
    const parsed = readScenario(name, loadShippedScenario(name));
    return `  ${name.padEnd(width)}  ${"scenario" in parsed ? parsed.scenario.name : ""}\n`;
  });
  return `${lines.join("")}\nRun one with \`tidegate simulate ${names[0]}\`.\n`;
}

// `tidegate simulate SCENARIO`: runs configurations side by side in virtual time, with the faults of the scenario, and
// prints how much each allowed, denied and cost. With --limit or --policy, it replays an access log instead.

import { readFileSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { didYouMean, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { whyUnreadable } from "tidegate-schema";
import {
  formatReport,
  listScenarios,
  loadLog,
  loadShippedScenario,
  type LoadedScenario as ParsedScenario,
  readScenario as parseScenario,
  type Report,
  simulate as runScenario,
  writePage,
} from "tidegate-simulator";
import { printable } from "../../base/words.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { withProgress } from "../progress.ts";
import { failWithProblems } from "../report-problems.ts";
import { type LogFlags, replayLog } from "./replay-log.ts";

/** Options of `tidegate simulate`. */
export interface SimulateFlags extends LogFlags {
  /** The files of a log, or one scenario: a file, or a name from the package. */
  readonly files: readonly string[];
  readonly list?: boolean;
  /** The path of the page to write. */
  readonly html?: string;
}

const LOG_FILE_NAME = /\.(log|gz|[ct]sv|jsonl)\b/;
/** The flags that apply only to a log. */
const LOG_FLAGS = ["config", "nodes", "coordination", "sticky", "key", "cost", "time"] as const;
const LOG_REMEDY =
  'To replay a log, add a limit such as --limit "token-bucket capacity=100 refill=100/m", or --policy with a name ' +
  "from tidegate.yaml.";

/** Runs the simulation. Returns 0, or 1 if a check of the report failed. */
export async function simulate(options: SimulateFlags, context: Context): Promise<number> {
  const { stdout, directory } = context;
  const { json, html } = options;
  if (options.list === true) {
    stdout.write(formatList());
    return EXIT.ok;
  }

  const run = options.limit || options.policy ? replayLog : runScenarioFile;
  const result = await run(options.files, options, context);
  // The warnings have already gone to standard error. JSON and the page are read elsewhere, so only they repeat them.
  const fullReport = { ...result.report, notes: [...result.warnings, ...result.report.notes] };

  const text = json
    ? `${JSON.stringify(fullReport)}\n`
    : formatReport(result.report, stdout.columns);
  // Keys come from the log, so control characters other than our line breaks must not reach the terminal.
  stdout.write(text.replace(/[^\n]+/g, printable));

  if (html !== undefined) {
    savePage(fullReport, html, directory);
    if (!json) stdout.write(`  Written: ${html}\n`);
  }
  return exitCode(fullReport);
}

function savePage(report: Report, file: string, directory: string): void {
  try {
    writeFileSync(resolve(directory, file), writePage(report));
  } catch (error) {
    throw new CommandError(`--html ${JSON.stringify(file)} cannot be written: ${messageOf(error)}`);
  }
}

async function runScenarioFile(files: readonly string[], options: SimulateFlags, context: Context) {
  const logFlag = LOG_FLAGS.find((flag) => options[flag] !== undefined);
  if (logFlag !== undefined) {
    throw new CommandError(`--${logFlag} applies only to an access log`, LOG_REMEDY);
  }
  const [file, ...otherFiles] = files;
  if (file === undefined || file === "-" || otherFiles.length > 0) {
    throw new CommandError("a scenario is a single file", LOG_REMEDY);
  }

  const { scenario, notes: warnings } = loadScenario(file, context);
  const seeded = options.seed === undefined ? scenario : { ...scenario, seed: options.seed };
  const report = await withProgress(context.stderr, (onProgress) =>
    runScenario(seeded, { onProgress }),
  );
  return { report, warnings };
}

/** Returns the exit code for a report that was written. */
export function exitCode({ configurations }: Report): number {
  const haveAllPassed = configurations.every(({ verdicts }) => verdicts.every(({ held }) => held));
  return haveAllPassed ? EXIT.ok : EXIT.failed;
}

function formatList(): string {
  const names = listScenarios();
  const width = Math.max(...names.map((name) => name.length));
  const lines = names.map((name) => {
    const parsed = parseScenario(name, loadShippedScenario(name));
    return `  ${name.padEnd(width)}  ${"scenario" in parsed ? parsed.scenario.name : ""}\n`;
  });
  return `${lines.join("")}\nRun one with \`tidegate simulate ${names[0]}\`.\n`;
}

/** Loads a scenario. Ends the command if it is missing or invalid. */
function loadScenario(nameOrPath: string, context: Context): ParsedScenario {
  const { directory, stderr } = context;
  const isShipped = listScenarios().includes(nameOrPath);
  const bytes = readScenarioBytes(nameOrPath, () =>
    isShipped ? loadShippedScenario(nameOrPath) : readFileSync(resolve(directory, nameOrPath)),
  );

  // Paths in a scenario are relative to its file.
  const folder = isShipped ? directory : dirname(resolve(directory, nameOrPath));
  const parsed = parseScenario(nameOrPath, bytes, (log) => readFileSync(resolve(folder, log)));
  if ("scenario" in parsed) {
    for (const note of parsed.notes) stderr.write(`${printable(note)}\n`);
    return parsed;
  }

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

// `tidegate simulate SCENARIO`: runs configurations side by side in virtual time, with the faults of the scenario, and
// prints how much each allowed, denied and cost. With --limit or --policy, it replays an access log instead.

import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { messageOf } from "tidegate/internal/platform";
import { formatReport, type Report, simulate as runScenario, writePage } from "tidegate-simulator";
import { printable } from "../../base/words.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { withProgress } from "../progress.ts";
import { formatScenarioList, LOG_REMEDY, loadScenario } from "./load-scenario.ts";
import { type LogFlags, replayLog } from "./replay-log.ts";

/** The flags of `tidegate simulate`. */
export interface SimulateFlags extends LogFlags {
  /** The files of a log, or one scenario: a file, or a name from the package. */
  readonly files: readonly string[];
  readonly list?: boolean;
  /** The path of the page to write. */
  readonly html?: string;
}

/** The flags that apply only to a log. */
const LOG_FLAGS = ["config", "nodes", "coordination", "sticky", "key", "cost", "time"] as const;

/** Runs the simulation. Returns 0, or 1 if a check of the report failed. */
export async function simulate(flags: SimulateFlags, context: Context): Promise<number> {
  const { stdout, directory } = context;
  const { json, html } = flags;
  if (flags.list === true) {
    stdout.write(formatScenarioList());
    return EXIT.ok;
  }

  const run = flags.limit || flags.policy ? replayLog : runScenarioFile;
  const result = await run(flags.files, flags, context);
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

async function runScenarioFile(files: readonly string[], flags: SimulateFlags, context: Context) {
  const logFlag = LOG_FLAGS.find((flag) => flags[flag] !== undefined);
  if (logFlag !== undefined) {
    throw new CommandError(`--${logFlag} applies only to an access log`, LOG_REMEDY);
  }
  const [file, ...otherFiles] = files;
  if (file === undefined || file === "-" || otherFiles.length > 0) {
    throw new CommandError("a scenario is a single file", LOG_REMEDY);
  }

  const { scenario, notes: warnings } = loadScenario(file, context);
  for (const warning of warnings) context.stderr.write(`${printable(warning)}\n`);

  const seeded = flags.seed === undefined ? scenario : { ...scenario, seed: flags.seed };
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

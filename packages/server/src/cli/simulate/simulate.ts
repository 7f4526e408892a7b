// `tidegate simulate SCENARIO`: runs configurations side by side in virtual time, with the faults of the scenario, and
// prints how much each allowed, denied and cost.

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
  type ReadScenario,
  type Report,
  readScenario,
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
  const run = options.limit || options.policy ? replayLog : runFile;
  const result = await run(options.files, options, context);
  const report = { ...result.report, notes: [...result.warnings, ...result.report.notes] };
  const text = json ? `${JSON.stringify(report)}\n` : formatReport(result.report, stdout.columns);
  stdout.write(text.replace(/[^\n]+/g, printable));
  if (html === undefined) return exitCode(report);
  try {
    writeFileSync(resolve(directory, html), writePage(report));
  } catch (error) {
    throw new CommandError(`--html ${JSON.stringify(html)} cannot be written: ${messageOf(error)}`);
  }
  if (!json) stdout.write(`  Written: ${html}\n`);
  return exitCode(report);
}

async function runFile(files: readonly string[], options: SimulateFlags, context: Context) {
  const flag = LOG_FLAGS.find((flag) => options[flag] !== undefined);
  if (flag !== undefined)
    throw new CommandError(`--${flag} applies only to an access log`, LOG_REMEDY);
  if (files.length > 1 || files[0] === "-")
    throw new CommandError("a scenario is a single file", LOG_REMEDY);
  const { scenario, notes } = load(files[0]!, context);
  const seeded = options.seed === undefined ? scenario : { ...scenario, seed: options.seed };
  const report = await withProgress(context.stderr, (onProgress) =>
    runScenario(seeded, { onProgress }),
  );
  return { report, warnings: notes };
}

/** Returns the exit code for a report that was written. */
export function exitCode({ configurations }: Report): number {
  const isHeld = configurations.every(({ verdicts }) => verdicts.every(({ held }) => held));
  return isHeld ? EXIT.ok : EXIT.failed;
}

function formatList(): string {
  const names = listScenarios();
  const width = Math.max(...names.map((name) => name.length));
  const lines = names.map((name) => {
    const read = readScenario(name, loadShippedScenario(name));
    return `  ${name.padEnd(width)}  ${"scenario" in read ? read.scenario.name : ""}\n`;
  });
  return `${lines.join("")}\nRun one with \`tidegate simulate ${names[0]}\`.\n`;
}

/** Loads a scenario. Ends the command if it is missing or invalid. */
function load(named: string, context: Context): ReadScenario {
  const { directory, stderr } = context;
  const names = listScenarios();
  const isShipped = names.includes(named);
  let bytes: Uint8Array;
  try {
    bytes = isShipped ? loadShippedScenario(named) : readFileSync(resolve(directory, named));
  } catch (error) {
    const reason = whyUnreadable(error);
    const shipped = didYouMean(named, names) ?? `the built-in scenarios are ${names.join(", ")}`;
    throw new CommandError(`the scenario ${show(named)} cannot be read: ${reason}; ${shipped}`);
  }
  // Paths in a scenario are relative to its file.
  const folder = isShipped ? directory : dirname(resolve(directory, named));
  const read = readScenario(named, bytes, (log) => readFileSync(resolve(folder, log)));
  if ("scenario" in read) {
    for (const note of read.notes) stderr.write(`${printable(note)}\n`);
    return read;
  }
  if (/\.(log|gz|[ct]sv|jsonl)\b/.test(named) || !("wrong" in loadLog(() => bytes)))
    throw new CommandError(`${JSON.stringify(named)} is a log, and no scenario`, LOG_REMEDY);
  failWithProblems(read, context, "docs/scenarios.md explains every key.");
}

// `tidegate simulate SCENARIO`: runs configurations side by side in virtual time, with the faults of the scenario, and
// prints how much each allowed, denied and cost.

import { readFileSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { didYouMean, messageOf } from "tidegate/internal/options";
import { whyUnreadable } from "tidegate-schema";
import {
  listScenarios,
  loadShippedScenario,
  type Report,
  readScenario,
  simulate as runScenario,
  type Scenario,
  sayReport,
  writePage,
} from "tidegate-simulator";
import { type Context, EXIT } from "../context.ts";
import { reportProblems } from "../report-problems.ts";

/** Options of `tidegate simulate`. */
export interface SimulateFlags {
  /** A file, or the name of a scenario that is part of the package. */
  readonly scenario?: string | undefined;
  readonly list?: boolean;
  /** Replaces the seed of the scenario. */
  readonly seed?: number;
  /** The paths of the report in these formats. */
  readonly json?: string;
  readonly html?: string;
}

const WRITERS = {
  json: (report: Report) => `${JSON.stringify(report, undefined, 2)}\n`,
  html: writePage,
};

/**
 * Runs the simulation. Returns 0, 1 if a check of the report failed, or 2 if the scenario is invalid or a file cannot
 * be written.
 */
export async function simulate(options: SimulateFlags, context: Context): Promise<number> {
  const { stdout, stderr, directory } = context;
  if (options.list === true) {
    stdout.write(sayList());
    return EXIT.ok;
  }
  const scenario = load(options.scenario!, context);
  if (scenario === undefined) return EXIT.unusable;
  const seeded = options.seed === undefined ? scenario : { ...scenario, seed: options.seed };
  const report = await runScenario(seeded);
  stdout.write(sayReport(report, stdout.columns));
  let code = exitCode(report);
  for (const format of ["json", "html"] as const) {
    const path = options[format];
    if (path === undefined) continue;
    try {
      writeFileSync(resolve(directory, path), WRITERS[format](report));
      stdout.write(`  Written: ${path}\n`);
    } catch (error) {
      stderr.write(`--${format} ${JSON.stringify(path)} cannot be written: ${messageOf(error)}\n`);
      code = EXIT.unusable;
    }
  }
  return code;
}

/** Returns the exit code for a report that was written. */
export function exitCode({ configurations }: Report): number {
  const isHeld = configurations.every(({ verdicts }) => verdicts.every(({ held }) => held));
  return isHeld ? EXIT.ok : EXIT.failed;
}

function sayList(): string {
  const names = listScenarios();
  const width = Math.max(...names.map((name) => name.length));
  const lines = names.map((name) => {
    const read = readScenario(name, loadShippedScenario(name));
    return `  ${name.padEnd(width)}  ${"scenario" in read ? read.scenario.name : ""}\n`;
  });
  return `${lines.join("")}\nRun one with \`tidegate simulate ${names[0]}\`.\n`;
}

/** Loads a scenario. Prints the problems, and returns undefined, if it is missing or invalid. */
function load(named: string, context: Context): Scenario | undefined {
  const { directory, stderr } = context;
  const names = listScenarios();
  const isShipped = names.includes(named);
  let bytes: Uint8Array;
  try {
    bytes = isShipped ? loadShippedScenario(named) : readFileSync(resolve(directory, named));
  } catch (error) {
    const reason = whyUnreadable(error);
    const shipped = didYouMean(named, names) ?? `the built-in scenarios are ${names.join(", ")}`;
    stderr.write(`the scenario ${JSON.stringify(named)} cannot be read: ${reason}; ${shipped}\n`);
    return undefined;
  }
  // Paths in a scenario are relative to its file.
  const folder = isShipped ? directory : dirname(resolve(directory, named));
  const read = readScenario(named, bytes, (log) => readFileSync(resolve(folder, log)));
  if ("scenario" in read) {
    for (const note of read.notes) stderr.write(`${note}\n`);
    return read.scenario;
  }
  reportProblems(read, context, "docs/scenarios.md explains every key.");
  return undefined;
}

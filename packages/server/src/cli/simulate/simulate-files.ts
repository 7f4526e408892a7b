// Writes the report of a simulation to files. Because a simulation may run for long, the paths are checked before it
// starts.

import { accessSync, constants, statSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { Report } from "tidegate-simulator";
import { writeCsv, writePage } from "tidegate-simulator";
import type { Context } from "../context.ts";

/** Paths of the files, by format. */
export interface ReportFiles {
  readonly json?: string;
  readonly csv?: string;
  readonly html?: string;
}

const WRITERS = {
  json: (report: Report) => `${JSON.stringify(report, undefined, 2)}\n`,
  csv: writeCsv,
  html: writePage,
} as const;
const OPTIONS = ["json", "csv", "html"] as const;

/** Returns whether the files can probably be written. Prints an error for each that cannot. */
export function validateFiles(files: ReportFiles, { directory, stderr }: Context): boolean {
  const wrong = OPTIONS.flatMap((option) => {
    const named = files[option];
    const why = named === undefined ? undefined : whyNot(resolve(directory, named));
    return why === undefined ? [] : [sayWrong(option, named!, why)];
  });
  for (const line of wrong) stderr.write(line);
  return wrong.length === 0;
}

/** Writes the files. Prints an error for each that fails, and returns whether all were written. */
export function writeFiles(report: Report, files: ReportFiles, context: Context): boolean {
  const { directory, stdout, stderr } = context;
  let isWritten = true;
  for (const option of OPTIONS) {
    const named = files[option];
    if (named === undefined) continue;
    try {
      writeFileSync(resolve(directory, named), WRITERS[option](report));
      stdout.write(`  Written: ${named}\n`);
    } catch (error) {
      isWritten = false;
      stderr.write(sayWrong(option, named, (error as Error).message));
    }
  }
  return isWritten;
}

/** Returns the reason why a file cannot be written; undefined if none is found. */
function whyNot(path: string): string | undefined {
  const folder = dirname(path);
  const [file, place] = [path, folder].map((one) => statSync(one, { throwIfNoEntry: false }));
  if (file?.isDirectory()) return "it is a directory, not a file";
  if (place === undefined) return `there is no directory ${JSON.stringify(folder)}`;
  if (!place.isDirectory()) return `${JSON.stringify(folder)} is not a directory`;
  try {
    accessSync(file === undefined ? folder : path, constants.W_OK);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

function sayWrong(option: keyof ReportFiles, named: string, why: string): string {
  return `--${option} ${JSON.stringify(named)} cannot be written: ${why}\n`;
}

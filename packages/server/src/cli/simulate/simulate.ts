// `tidegate simulate LOG --limit LIMIT`: replays an access log, and reports who would be denied.

import { writeFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { messageOf } from "tidegate/internal/platform";
import { formatReport, writePage } from "tidegate-replay";
import { printable } from "../../base/words.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { nameLog } from "../open-log.ts";
import { type LogFlags, replayFiles } from "./replay-log.ts";

interface SimulateFlags extends LogFlags {
  /** The path of the page to write. */
  readonly html?: string;
}

/** @throws CommandError if the log or an option is wrong. */
export async function simulate(files: readonly string[], flags: SimulateFlags, context: Context) {
  const { stdout, directory } = context;
  const { json, html } = flags;
  const { report, warnings } = await replayFiles(files, flags, context);
  // The warnings have already gone to standard error. JSON and the page are read elsewhere, so only they repeat them.
  const fullReport = { ...report, notes: [...warnings, ...report.notes] };

  const text = json ? `${JSON.stringify(fullReport)}\n` : formatReport(report);
  // Keys come from the log, so control characters other than our line breaks must not reach the terminal.
  stdout.write(text.replace(/[^\n]+/g, printable));

  if (html !== undefined) {
    savePage(writePage(fullReport, basename(nameLog(files))), html, directory);
    if (!json) stdout.write(`  Written: ${html}\n`);
  }
  return EXIT.ok;
}

function savePage(page: string, file: string, directory: string): void {
  try {
    writeFileSync(resolve(directory, file), page);
  } catch (error) {
    throw new CommandError(`--html ${JSON.stringify(file)} cannot be written: ${messageOf(error)}`);
  }
}

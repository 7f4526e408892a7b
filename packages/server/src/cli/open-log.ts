import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { show } from "tidegate/internal/options";
import { type LogFields, loadLog, remarksOn } from "tidegate-simulator";
import { printable } from "../base/words.ts";
import { CommandError, type Context } from "./context.ts";
import { withProgress } from "./progress.ts";

/**
 * Reads an access log, and prints its warnings.
 * @throws CommandError if it cannot be read.
 */
export async function openLog(file: string, fields: LogFields, { directory, stderr }: Context) {
  const log = await withProgress(stderr, (report) =>
    loadLog(() => readFileSync(resolve(directory, file)), {
      ...fields,
      onProgress: (share) => report(file, share),
    }),
  );
  if ("wrong" in log) throw new CommandError(`the log ${show(file)} ${printable(log.wrong)}`);
  const warnings = Array.from(
    remarksOn(log, show(file)),
    (remark) => `warning: ${printable(remark)}`,
  );
  for (const warning of warnings) stderr.write(`${warning}\n`);
  return { log, warnings };
}

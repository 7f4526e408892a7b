// Reads the requests of a log from files of any size.

import { whyUnreadable } from "tidegate-schema";
import { LineTooLong } from "tidegate-schema/text";
import type { LogFields } from "./choose-fields.ts";
import { readText } from "./log-bytes.ts";
import { type Log, LogReader } from "./log-reader.ts";
import { RejectedLog } from "./log-sample.ts";

/**
 * Reads files that form one log, each plain or packed with gzip. If the log is rejected, `wrong` is the reason, such as
 * "has no requests", and `file` is set if only that file is at fault.
 */
export async function streamLog(
  files: readonly string[],
  open: (file: string) => AsyncGenerator<Uint8Array>,
  fields: LogFields,
): Promise<Log | { readonly wrong: string; readonly file?: string | undefined }> {
  const reader = new LogReader(fields);
  // Patterns such as *.log and access* can match the same file.
  for (const file of new Set(files)) {
    try {
      const lines = reader.openFile(files.length > 1 ? file : undefined);
      for await (const text of readText(open(file))) lines.write(text);
      lines.end();
    } catch (error) {
      return { wrong: describeError(error), file };
    }
  }

  try {
    return reader.finish();
  } catch (error) {
    return { wrong: describeError(error), file: undefined };
  }
}

function describeError(error: unknown): string {
  if (error instanceof RejectedLog) return error.message;

  const remedy =
    error instanceof LineTooLong ? '; if it is a JSON array, split it with jq -c ".[]"' : "";
  return `cannot be read: ${whyUnreadable(error)}${remedy}`;
}

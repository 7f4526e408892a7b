// Reads the requests of a log, to replay them in a simulation: from bytes in memory, or from files of any size.

import { gunzipSync } from "node:zlib";
import { whyUnreadable } from "tidegate-schema";
import type { LogFields } from "./choose-fields.ts";
import { isGzip, unpack } from "./log-bytes.ts";
import { type Log, LogReader } from "./log-reader.ts";
import { RejectedLog } from "./log-sample.ts";

/** Maximum size of a log that is unpacked in one piece, in bytes. */
const MAX_LOG_BYTES = 512 * 1_048_576;
const CHUNK_BYTES = 65_536;

/** Reads a log, plain or packed with gzip. If it is rejected, `wrong` is the reason, such as "has no requests". */
export function readLog(
  bytes: Uint8Array,
  fields: LogFields = {},
): Log | { readonly wrong: string } {
  let plain = bytes;
  try {
    if (isGzip(bytes)) plain = gunzipSync(bytes, { maxOutputLength: MAX_LOG_BYTES });
  } catch {
    return {
      wrong: `must be a text file of at most ${MAX_LOG_BYTES} bytes, or a gzip file of one`,
    };
  }

  try {
    const reader = new LogReader(fields);
    const lines = reader.openFile();
    for (let at = 0; at < plain.length; at += CHUNK_BYTES) {
      lines.write(plain.subarray(at, at + CHUNK_BYTES));
    }
    lines.end();
    return reader.finish();
  } catch (error) {
    return { wrong: describeError(error) };
  }
}

/**
 * Like `readLog`, for files of any size that form one log. `file` is set if only that file is at fault.
 * @internal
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
      for await (const chunk of unpack(open(file))) lines.write(chunk);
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
  return error instanceof RejectedLog ? error.message : `cannot be read: ${whyUnreadable(error)}`;
}

// Reads logs from strings, and has the parts that example logs are made of.

import assert from "node:assert/strict";
import { decodeText } from "tidegate-schema/text";
import type { LogFields } from "../../src/logs/choose-fields.ts";
import { type Log, LogReader } from "../../src/logs/log-reader.ts";
import { RejectedLog } from "../../src/logs/log-sample.ts";

export const REQUEST = '"GET /a?b=1 HTTP/1.1"';
export const AT = "[31/Jan/2026:12:00:00 +0000]";

/** A request of the client 192.0.2.1 in the "common" format of Apache. */
export const COMMON_LINE = `192.0.2.1 - - ${AT} ${REQUEST} 200 5`;

/** Three requests in the "combined" format of Apache and nginx. The last is 2 s later, in another time zone. */
export const COMBINED = `192.0.2.1 - - [31/Jan/2026:12:00:00 +0100] "GET /a?x=1 HTTP/1.1" 200 512 "-" "agent \\"x\\""
192.0.2.2 - jane doe [31/Jan/2026:12:00:00 +0100] "POST /b HTTP/1.1" 201 - "https://example.org/" "-"

2001:db8::1 - - [31/Jan/2026:11:00:02 +0000] "-" 400 0
`;

/** Like streamLog(), but synchronous, for one plain file in memory. */
export function readLog(bytes: Uint8Array, fields: LogFields = {}): Log | { wrong: string } {
  try {
    const reader = new LogReader(fields);
    const lines = reader.openFile();
    lines.write(decodeText(bytes));
    lines.end();
    return reader.finish();
  } catch (error) {
    if (error instanceof RejectedLog) return { wrong: error.message };
    throw error;
  }
}

/** Reads a log that must be accepted. */
export function read(text: string, fields?: LogFields) {
  const log = readLog(new TextEncoder().encode(text), fields);
  assert.ok("requests" in log, JSON.stringify(log));
  return log;
}

/** Reads a log that must be rejected, and returns the reason. */
export function rejectionOf(text: string, fields?: LogFields): string {
  const log = readLog(new TextEncoder().encode(text), fields);
  assert.ok("wrong" in log, `accepted: ${text}`);
  return log.wrong;
}

export function requestsOf(log: ReturnType<typeof read>) {
  return [...log.requests].map(({ atMs, key, cost }) => ({ atMs, key, cost }));
}

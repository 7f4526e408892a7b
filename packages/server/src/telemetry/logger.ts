// The log of the service: JSON lines on standard error, for each start, stop and change of state, but not for requests.
// Standard output is reserved for the banner and the output of commands.

import { writeSync } from "node:fs";
import { pino, stdTimeFunctions } from "pino";
import type { Logger } from "tidegate-control/base";
import type { LogLevel } from "./telemetry-settings.ts";

/**
 * Writes synchronously, so that the last lines before an exit are not lost. The cost is low, because there are few
 * lines. Drops a line if the disk is full or the reader of the log has closed it: pino's own destination would end the
 * process, or keep the lines in memory.
 */
const STANDARD_ERROR = {
  write(line: string): void {
    try {
      writeSync(2, line);
    } catch {
      // There is no other place to report it.
    }
  },
};

export function createLogger(level: LogLevel): Logger {
  const options = {
    level,
    base: { service: "tidegate", pid: process.pid },
    timestamp: stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
  };
  return pino(options, STANDARD_ERROR);
}

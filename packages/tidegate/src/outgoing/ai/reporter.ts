// Passes the warnings and errors of a model budget to the application. None of them fails a call.

import { type MisuseCode, reportOnce } from "../../runtime/misuse.ts";
import { reportError } from "../../runtime/report-error.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import type { BudgetOptions } from "./options.ts";

export interface Reporter {
  /** Sends a warning to `onWarning`, once for each code and subject. */
  warn(code: MisuseCode, message: string, subject?: string): void;
  /** Sends an error to `onError`. Never throws. */
  error(error: unknown): void;
}

export function createReporter(options: Pick<BudgetOptions, "onError" | "onWarning">): Reporter {
  return {
    warn(code, message, subject) {
      reportOnce(options.onWarning ?? emitWarning, code, message, subject);
    },
    error(error) {
      void reportError(options, error, undefined);
    },
  };
}

// Splits a CSV file into records, whether a database or a spreadsheet has written it.

import { isUtf8 } from "node:buffer";
import { CsvError, type Options, parse } from "csv-parse/sync";

const WRONG_QUOTES =
  'not valid CSV: put quotes around the whole field, and write " inside it as ""';
const DELIMITER_SEARCH_BYTES = 100;

export interface CsvProblem {
  readonly message: string;
  readonly line: number;
}

/**
 * Calls `add` for each record, with its first line. `add` may throw a csvError() to end the reading.
 * Returns the problem that has ended the reading, if any.
 */
export function readCsv(
  bytes: Buffer,
  add: (fields: string[], place: { line: number; delimiter: string }) => void,
  options: Pick<Options, "trim" | "record_delimiter"> = {},
): CsvProblem | undefined {
  if (!isUtf8(bytes)) {
    return {
      message: "the file must be in UTF-8: save it as CSV in UTF-8",
      line: findInvalidLine(bytes),
    };
  }

  const delimiter = detectDelimiter(bytes);
  let line = 1;

  function readRecord(fields: string[]): null {
    add(fields, { line, delimiter });

    // Lines are counted here, because the parser counts CRLF inside quotes as two.
    line += fields.join().split("\n").length;
    // With null, the parser does not collect the records.
    return null;
  }

  try {
    parse(bytes, {
      delimiter,
      bom: true,
      record_delimiter: ["\r\n", "\n"],
      relax_column_count: true,
      on_record: readRecord,
      ...options,
    });
    return undefined;
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    return { message: error.code.includes("QUOTE") ? WRONG_QUOTES : error.message, line };
  }
}

export function csvError(message: string): CsvError {
  return new CsvError("CSV_INVALID_ARGUMENT", message);
}

/** Decoding replaces each byte that is not UTF-8 by U+FFFD. */
function findInvalidLine(bytes: Buffer): number {
  const [validStart = ""] = bytes.toString().split("\ufffd", 1);
  return validStart.split("\n").length;
}

/** Spreadsheets use semicolons in countries with a decimal comma. */
function detectDelimiter(bytes: Buffer): string {
  const start = bytes.toString("latin1", 0, DELIMITER_SEARCH_BYTES);
  return /[,;\t]/.exec(start)?.[0] ?? ",";
}

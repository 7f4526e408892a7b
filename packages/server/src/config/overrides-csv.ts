// The file of `overridesFile`: a header line, and a row for each key with its plan.

import { isUtf8 } from "node:buffer";
import { CsvError, parse } from "csv-parse/sync";
import type { OverrideOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import { toIso } from "tidegate-control/base";

const COLUMNS = ["key", "plan", "until"] as const;

/** The first line of a file that has the rows of `writeCsvRows`. */
export const CSV_HEADER = `${COLUMNS.join()}\n`;

/** Whether an override can be a row. UTF-8 cannot encode a key with half of a surrogate pair. */
export function fitsCsv({ key, plan, limits }: OverrideOptions): boolean {
  return plan !== undefined && limits === undefined && key.isWellFormed();
}

/** Returns a line for each override. All must pass `fitsCsv`. */
export function writeCsvRows(overrides: readonly OverrideOptions[]): string {
  const lines = overrides.map(({ key, plan, until = "" }) => {
    const field = /^[\w.:@/*|+-]+$/.test(key) ? key : `"${key.replaceAll('"', '""')}"`;
    return `${field},${plan},${typeof until === "number" ? toIso(until) : until.trim()}\n`;
  });
  return lines.join("");
}

/** A row as it is written. Its values are not checked. */
export type CsvRow = { readonly key: string; readonly plan: string; readonly until?: string };

/** Calls `add` for each row, with its first line. Returns the problem that has ended the reading, if any. */
export function readCsvRows(
  bytes: Buffer,
  add: (row: CsvRow, line: number) => void,
): { readonly message: string; readonly line: number } | undefined {
  if (!isUtf8(bytes)) {
    const line = bytes.toString().split("\ufffd", 1)[0]!.split("\n").length;
    return { message: "the file must be in UTF-8: save it as CSV in UTF-8", line };
  }
  // Spreadsheets use semicolons in countries with a decimal comma.
  const delimiter = /[,;\t]/.exec(bytes.toString("latin1", 0, 100))?.[0] ?? ",";
  const options = {
    delimiter,
    bom: true,
    record_delimiter: ["\r\n", "\n"],
    relax_column_count: true,
  };
  let names: string[] | undefined;
  let line = 1;
  const fail = (message: string) => new CsvError("CSV_INVALID_ARGUMENT", message);
  const read = (fields: string[]) => {
    if (names === undefined) {
      names = fields.map((name) => name.trim().toLowerCase());
      if (!/^key,plan(,until)?$/.test(names.toSorted().join()))
        throw fail(`${NEEDS_HEADER}, got ${show(fields.join(delimiter))}`);
    } else if (fields.some(Boolean)) {
      if (fields.length !== names.length)
        throw fail(
          `the row must have ${names.length} fields like the header, got ${fields.length}`,
        );
      const [key = "", plan = "", until] = COLUMNS.map((name) => fields[names!.indexOf(name)]);
      add(until ? { key, plan, until: fromSql(until) } : { key, plan }, line);
    }
    // The parser counts CRLF inside quotes as two lines.
    line += fields.join().split("\n").length;
    return null;
  };
  try {
    parse(bytes, { ...options, on_record: read });
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    return { message: error.code.includes("QUOTE") ? WRONG_QUOTES : error.message, line };
  }
  return names ? undefined : { message: `${NEEDS_HEADER}, but the file is empty`, line };
}

const NEEDS_HEADER = "the first line must name the columns key, plan and, if needed, until";
const WRONG_QUOTES =
  'not valid CSV: put quotes around the whole field, and write " inside it as ""';

/** Converts the notation of SQL, "2027-01-31 12:00:00+01", to ISO 8601. */
function fromSql(until: string): string {
  return until.replace(
    /^([\d-]{10}) ([\d:.]+) ?([+-]\d\d)(:\d\d)?$/,
    (_, day, time, hours, minutes = ":00") => `${day}T${time}${hours}${minutes}`,
  );
}

// The file of `overridesFile`: a header line, and a row for each key with its plan.

import type { OverrideOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import { toIso } from "tidegate-control/base";
import { type CsvProblem, csvError, readCsv } from "./read-csv.ts";

const COLUMNS = ["key", "plan", "until"] as const;
const NEEDS_HEADER = "the first line must name the columns key, plan and, if needed, until";

/** A key with only these characters needs no quotes. */
const PLAIN_KEY = /^[\w.:@/*|+-]+$/;
/** Such as "2027-01-31 12:00:00+01". */
const SQL_TIME = /^(?<day>[\d-]{10}) (?<time>[\d:.]+) ?(?<hours>[+-]\d\d)(?<minutes>:\d\d)?$/;

/** The first line of a file that has the rows of `writeCsvRows`. */
export const CSV_HEADER = `${COLUMNS.join()}\n`;

/** Whether an override can be a row. UTF-8 cannot encode a key with half of a surrogate pair. */
export function fitsCsv({ key, plan, limits }: OverrideOptions): boolean {
  return plan !== undefined && limits === undefined && key.isWellFormed();
}

/** Returns a line for each override. All must pass `fitsCsv`. */
export function writeCsvRows(overrides: readonly OverrideOptions[]): string {
  const lines = overrides.map(({ key, plan, until = "" }) => {
    const field = PLAIN_KEY.test(key) ? key : `"${key.replaceAll('"', '""')}"`;
    const end = typeof until === "number" ? toIso(until) : until.trim();
    return `${field},${plan},${end}\n`;
  });
  return lines.join("");
}

/** A row as it is written. Its values are not checked. */
export type CsvRow = { readonly key: string; readonly plan: string; readonly until?: string };

/** Calls `add` for each row, with its first line. Returns the problem that has ended the reading, if any. */
export function readCsvRows(
  bytes: Buffer,
  add: (row: CsvRow, line: number) => void,
): CsvProblem | undefined {
  let columns: string[] | undefined;
  const problem = readCsv(bytes, (fields, { line, delimiter }) => {
    const isBlank = fields.every((field) => field === "");
    if (columns === undefined) columns = readHeader(fields, delimiter);
    else if (!isBlank) add(readRow(fields, columns), line);
  });

  if (problem !== undefined || columns !== undefined) return problem;
  return { message: `${NEEDS_HEADER}, but the file is empty`, line: 1 };
}

/** Returns the names of the columns, which may come in any order. */
function readHeader(fields: readonly string[], delimiter: string): string[] {
  const columns = fields.map((name) => name.trim().toLowerCase());
  const sorted = columns.toSorted().join();
  if (sorted === "key,plan" || sorted === "key,plan,until") return columns;
  throw csvError(`${NEEDS_HEADER}, got ${show(fields.join(delimiter))}`);
}

function readRow(fields: readonly string[], columns: readonly string[]): CsvRow {
  if (fields.length !== columns.length) {
    throw csvError(
      `the row must have ${columns.length} fields like the header, got ${fields.length}`,
    );
  }

  const [key = "", plan = "", until] = COLUMNS.map((name) => fields[columns.indexOf(name)]);
  return until ? { key, plan, until: sqlTimeToIso(until) } : { key, plan };
}

/** Any other notation is returned as it is. */
function sqlTimeToIso(text: string): string {
  const groups = SQL_TIME.exec(text)?.groups;
  if (groups === undefined) return text;

  const { day, time, hours, minutes = ":00" } = groups;
  return `${day}T${time}${hours}${minutes}`;
}

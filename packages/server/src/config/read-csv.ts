// Reads a whole CSV file with keys: the customers of a policy, or the list of a command.

import { show } from "tidegate/internal/options";
import { IS_ROUNDED, isRoundedNumber } from "tidegate-schema";
import {
  type BrokenRow,
  findHeader,
  type Header,
  isBlank,
  MAX_TITLE_LINES,
  type Row,
  RowReader,
} from "tidegate-schema/table";
import {
  decodeText,
  HAS_INVALID_BYTES,
  hasInvalidBytes,
  type Line,
  LineTooLong,
  REPLACEMENT,
  splitLines,
} from "tidegate-schema/text";

const NOT_TEXT = "the file is not text: save it as CSV in UTF-8, and do not pack it";

/** Ends the reading of a file. */
export class CsvError extends Error {
  readonly line: number;

  constructor(message: string, line: number) {
    super(message);
    this.line = line;
  }
}

export interface CsvFormat {
  /** Whether a line with these names is the header. It may throw a CsvError. */
  isHeader(columns: readonly string[], line: number): boolean;
  /** Returns the header for a file without one, or throws a CsvError. */
  replaceHeader(firstLine: Line | undefined): Header;
  /** Whether a line above the header is a row, as in a file that was sorted, and not a title. */
  isRow(row: Row): boolean;
}

/**
 * Calls `add` for each row. It may throw a CsvError.
 * @returns the problem that has ended the reading, if any.
 */
export function readCsv(
  bytes: Uint8Array,
  format: CsvFormat,
  add: (row: Row) => void,
): CsvError | undefined {
  const text = decodeText(bytes);
  const isDamaged = hasInvalidBytes(bytes, text);

  function accept(row: Row | BrokenRow): void {
    if ("problem" in row) throw new CsvError(`the row ${row.problem}`, row.line);

    const key = readCell(row, "key");
    if (isDamaged && key.includes(REPLACEMENT)) {
      throw new CsvError(`key ${show(key)} ${HAS_INVALID_BYTES}`, row.line);
    }
    if (isRoundedNumber(key)) throw new CsvError(`key ${show(key)} ${IS_ROUNDED}`, row.line);
    add(row);
  }

  try {
    readRows(text, format, accept);
    return undefined;
  } catch (error) {
    if (error instanceof LineTooLong) return new CsvError(error.message, error.line);
    if (error instanceof CsvError) return error;
    throw error;
  }
}

/** Returns "" if the file lacks the column. */
export function readCell({ columns, cells }: Row, name: string): string {
  const index = columns.indexOf(name);
  return index < 0 ? "" : (cells[index] ?? "");
}

function readRows(text: string, format: CsvFormat, onRow: (row: Row | BrokenRow) => void): void {
  const title: Line[] = [];
  let rows: RowReader | undefined;

  function startWithoutHeader(): RowReader {
    // A workbook and a packed file have null bytes.
    if (title.some((line) => line.text.includes("\0"))) throw new CsvError(NOT_TEXT, 1);

    const reader = new RowReader(format.replaceHeader(title[0]), onRow);
    for (const line of title) reader.add(line);
    return reader;
  }

  function startAtHeader(header: Header): RowReader {
    const above = new RowReader(header, (row) => {
      if ("cells" in row && format.isRow(row)) onRow(row);
    });
    for (const line of title) above.add(line);
    above.end();
    return new RowReader(header, onRow);
  }

  function searchHeader(line: Line): void {
    const header = findHeader(line.text, (columns) => format.isHeader(columns, line.number));
    if (header !== undefined) rows = startAtHeader(header);
    else if (!isBlank(line.text)) title.push(line);
    if (title.length > MAX_TITLE_LINES) rows = startWithoutHeader();
  }

  const lines = splitLines((line) => (rows ? rows.add(line) : searchHeader(line)));
  lines.write(text);
  lines.end();
  (rows ?? startWithoutHeader()).end();
}

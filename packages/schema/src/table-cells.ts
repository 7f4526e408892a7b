// Splits one record of a table into its cells.

import Papa from "papaparse";

/** Spreadsheets use semicolons in countries with a decimal comma. */
export const DELIMITERS = ["\t", ",", ";"] as const;
export type Delimiter = (typeof DELIMITERS)[number];

/** With "open-quote", the last cell may continue in the next line. */
export type Cells = string[] | "open-quote" | "wrong-quotes";

const SPLITTERS = new Map(DELIMITERS.map((delimiter) => [delimiter, createSplitter(delimiter)]));

/** Spaces around a cell are dropped, since `char(n)` columns and people add them. Spaces within quotes stay. */
export function splitCells(record: string, delimiter: Delimiter): Cells {
  return SPLITTERS.get(delimiter)!(record);
}

/** Whether the cell at `index` of a valid record is in quotes. */
export function isQuotedCell(record: string, delimiter: Delimiter, index: number): boolean {
  const quoted = new RegExp(`(?<=^|${delimiter})[^\\S${delimiter}]*=?"[^"]*(?:""[^"]*)*"`, "g");
  return record.replace(quoted, '"').split(delimiter)[index]?.startsWith('"') ?? false;
}

function createSplitter(delimiter: Delimiter): (record: string) => Cells {
  // Papa.parse() would set up a parser for each record, which takes three times as long.
  const parser = new Papa.Parser({ delimiter, newline: "\n" });
  const unpad = createUnpadder(delimiter);

  return (record) => {
    const { data, errors }: Papa.ParseResult<string[]> = parser.parse(unpad(record), 0, false);
    if (errors.length === 0) return data[0] ?? [];
    return errors[0]?.code === "MissingQuotes" ? "open-quote" : "wrong-quotes";
  };
}

/** The parser does not tell which cells had quotes, so their padding must go before it runs. */
function createUnpadder(delimiter: Delimiter): (record: string) => string {
  const space = String.raw`[^\S${delimiter}]`;
  const cellStart = `(?<=^|[${delimiter}])`;
  // Exports write ="007", so that a spreadsheet keeps the zeros.
  const beforeQuotes = `${cellStart}${space}*=?("[^"]*(?:""[^"]*)*"?)`;
  const leading = `${cellStart}${space}+`;
  const trailing = `(?<!${space})${space}+(?=[${delimiter}]|$)`;

  const padding = new RegExp(`${beforeQuotes}|${leading}|${trailing}`, "g");
  const mayHavePadding = new RegExp(
    `${space}(?:[${delimiter}]|$)|(?:^|[${delimiter}])(?:${space}|=)`,
  );
  return (record) => (mayHavePadding.test(record) ? record.replace(padding, "$1") : record);
}

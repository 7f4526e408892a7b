// The keys for `tidegate usage --keys`: one on each line, or the column "key" of a CSV file.

import { resolve } from "node:path";
import { show } from "tidegate/internal/options";
import { whyUnreadable } from "tidegate-schema";
import { findHeader } from "tidegate-schema/table";
import { unescapeFormula } from "../../base/csv.ts";
import {
  type Cells,
  CsvError,
  type CsvFormat,
  hasTitleLabel,
  LookalikeKeys,
  readCell,
  readCsv,
} from "../../config/read-csv.ts";
import { MAX_FILE_BYTES, readFileUpTo, readStreamUpTo } from "../../config/read-file.ts";
import { requireRoomForKeys } from "../command-room.ts";
import type { Context } from "../context.ts";

const NEEDS_HEADER =
  'the line has several fields: name a column "key" in the first line, or put quotes around the key';

/**
 * Returns each key once, so that no customer is billed twice.
 * @param file "-" for the standard input.
 */
export async function readKeyFile(file: string, context: Context): Promise<string[]> {
  const name = file === "-" ? "the standard input" : file;
  const keys = new Set<string>();
  const lookalikes = new LookalikeKeys();
  let hasHeader = true;

  const format: CsvFormat = {
    isHeader: (columns) => columns.includes("key"),
    classify: classifyAboveHeader,
    replaceHeader(firstLine) {
      const first = firstLine && findHeader(firstLine.text, (columns) => columns.length > 1);
      if (first) throw new CsvError(NEEDS_HEADER, firstLine.number);

      hasHeader = false;
      return { delimiter: ",", columns: ["key"] };
    },
  };

  const problem = readCsv(await readBytes(file, context), format, (row) => {
    const key = readCell(row, "key");
    if (key === "") throw new CsvError("the row has no key", row.line);
    lookalikes.check(key, row.line);
    // The file may be an earlier output of the command.
    keys.add(hasHeader ? unescapeFormula(key) : key);
  });
  if (problem !== undefined) throw new Error(`${name}, line ${problem.line}: ${problem.message}`);
  // The program in front of a pipe may have failed.
  if (keys.size === 0) throw new Error(`${name} has no keys`);

  const warning = lookalikes.describe(name);
  if (warning !== undefined) context.stderr.write(`warning: ${warning}\n`);
  return [...keys];
}

function classifyAboveHeader(line: Cells) {
  // In a plain list, a title cannot be told from a key.
  if (line.columns.length === 1) return "row";

  const key = readCell(line, "key");
  const isSentence = line.cells.length === 1 && key.includes(" ");
  return key === "" || isSentence || hasTitleLabel(line) ? "title" : "doubtful";
}

async function readBytes(file: string, { directory, openStdin }: Context): Promise<Buffer> {
  let bytes: Buffer;
  try {
    bytes =
      file === "-" && openStdin
        ? await readStreamUpTo(MAX_FILE_BYTES, openStdin())
        : readFileUpTo(MAX_FILE_BYTES, resolve(directory, file));
  } catch (error) {
    throw new Error(`the file ${show(file)} cannot be read: ${whyUnreadable(error)}`);
  }
  requireRoomForKeys(show(file), bytes);
  return bytes;
}

// The keys for `tidegate usage --keys`: one on each line, or the column "key" of a CSV file.

import { readFile } from "node:fs/promises";
import { resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { show } from "tidegate/internal/options";
import { whyUnreadable } from "tidegate-schema";
import { unescapeFormula } from "../../base/csv.ts";
import { csvError, readCsv } from "../../config/read-csv.ts";
import type { Context } from "../context.ts";

/** A space beside a key, or a CR inside it, would make it another key, whose usage is 0. */
const CSV_OPTIONS = { trim: true, record_delimiter: ["\r\n", "\n", "\r"] };

const NEEDS_HEADER =
  'the line has several fields: name a column "key" in the first line, or put quotes around the key';

/**
 * Returns each key once, so that no customer is billed twice.
 * @param file "-" for the standard input.
 */
export async function readKeyFile(file: string, context: Context): Promise<string[]> {
  const name = file === "-" ? "the standard input" : file;
  const keys = new Set<string>();
  let header: string[] | undefined;

  function addRecord(fields: string[]): void {
    if (fields.every((field) => field === "")) return;

    const isFirst = header === undefined && keys.size === 0;
    const names = isFirst ? fields.map((field) => field.toLowerCase()) : [];
    if (names.includes("key")) header = names;
    else keys.add(header === undefined ? readLine(fields) : readRow(fields, header));
  }

  const problem = readCsv(await readBytes(file, context), addRecord, CSV_OPTIONS);
  if (problem !== undefined) throw new Error(`${name}, line ${problem.line}: ${problem.message}`);
  // The program in front of a pipe may have failed.
  if (keys.size === 0) throw new Error(`${name} has no keys`);
  return [...keys];
}

function readLine([key = "", ...others]: readonly string[]): string {
  if (others.length > 0) throw csvError(NEEDS_HEADER);
  return key;
}

function readRow(fields: readonly string[], header: readonly string[]): string {
  if (fields.length !== header.length) {
    throw csvError(
      `the row must have ${header.length} fields like the header, got ${fields.length}`,
    );
  }

  const key = fields[header.indexOf("key")];
  if (!key) throw csvError("the row has no key");
  // The file may be an earlier output of the command.
  return unescapeFormula(key);
}

async function readBytes(file: string, { directory, openStdin }: Context): Promise<Buffer> {
  try {
    if (file === "-" && openStdin) return await buffer(openStdin());
    return await readFile(resolve(directory, file));
  } catch (error) {
    throw new Error(`the file ${show(file)} cannot be read: ${whyUnreadable(error)}`);
  }
}

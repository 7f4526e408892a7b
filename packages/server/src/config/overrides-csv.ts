// The file of `overridesFile`: a header line, and a row for each key with its plan and its billing day.

import type { OverrideOptions } from "tidegate";
import {
  isDayOnly,
  isPlanOnly,
  markExact,
  ownCopy,
  show,
  unmarkExact,
} from "tidegate/internal/options";
import { toIso } from "tidegate-control/base";
import { isRoundedNumber, readWholeNumber } from "tidegate-schema";
import { isNull, type Row } from "tidegate-schema/table";
import type { Line } from "tidegate-schema/text";
import { looksLikeFormula, writeCsvLine } from "../base/csv.ts";
import {
  type Cells,
  CsvError,
  DAY_COLUMN,
  hasTitleLabel,
  NOTE_COLUMN,
  readCell,
  readCsv,
} from "./read-csv.ts";

const COLUMNS = ["key", "plan", "until"];
const NEEDS_HEADER = "the first line must name the columns key, plan and, if needed, until";

/** Only a policy with billing days gets a column for them. */
interface CsvLayout {
  readonly hasBillingDay: boolean;
}

/** Returns the first line of a file that has the rows of `writeCsvRow`. */
export function writeCsvHeader({ hasBillingDay }: CsvLayout): string {
  return writeCsvLine(hasBillingDay ? [...COLUMNS, "billingDay"] : COLUMNS);
}

/** Whether an override can be a row, which both a spreadsheet and readCsvRows() take for what it is. */
export function fitsCsv(override: OverrideOptions): boolean {
  const key = unmarkExact(override.key);
  if (!isPlanOnly(override) && !isDayOnly(override)) return false;
  // A row has no pattern.
  if (markExact(key) !== override.key) return false;

  // UTF-8 cannot encode half of a surrogate pair.
  return key.isWellFormed() && !looksLikeFormula(key) && !isRoundedNumber(key);
}

/** The override must pass `fitsCsv`. */
export function writeCsvRow(override: OverrideOptions, { hasBillingDay }: CsvLayout): string {
  const { key, plan, until = "", billingDay } = override;
  const cells = [unmarkExact(key), plan, typeof until === "number" ? toIso(until) : until.trim()];
  return writeCsvLine(hasBillingDay ? [...cells, billingDay] : cells);
}

/** Its values are not checked. */
export type CsvRow = Pick<OverrideOptions, "key" | "plan" | "billingDay"> & {
  readonly until?: string;
};

/**
 * Calls `add` for each row, with its first line. Returns the problem that has ended the reading, if any.
 * @param plans the names of the policy's plans.
 */
export function readCsvRows(
  bytes: Uint8Array,
  plans: readonly string[],
  add: (row: CsvRow, line: number) => void,
): CsvError | undefined {
  const classify = (line: Cells) => classifyAboveHeader(line, plans);

  return readCsv(bytes, { isHeader, classify, replaceHeader: rejectFirstLine }, (row) => {
    rejectUnnamedCell(row);
    const writtenPlan = readCell(row, "plan");
    const plan = findPlan(writtenPlan, plans);
    const billingDay = readDayCell(row);
    // A database has no plan for this customer.
    const hasNoPlan =
      plan === undefined &&
      (isNull(writtenPlan) || (writtenPlan === "" && billingDay !== undefined));
    if (hasNoPlan && billingDay === undefined) return;

    const key = readCell(row, "key");
    if (key !== key.trim() && writtenPlan !== writtenPlan.trim()) {
      const remedy = "export the columns without their padding, or without quotes";
      throw new CsvError(
        `key ${show(key)} and its plan are padded with spaces: ${remedy}`,
        row.line,
      );
    }

    // The rows are data, and a customer may have chosen the name "*". The key is copied, because it is a slice of the
    // file, which it would keep in memory.
    const override = {
      key: ownCopy(markExact(key)),
      ...(!hasNoPlan && { plan: plan ?? writtenPlan }),
      ...(billingDay !== undefined && { billingDay }),
    };
    const until = readCell(row, "until");
    const hasEnd = until !== "" && !isNull(until) && until !== "infinity";
    add(hasEnd ? { ...override, until } : override, row.line);
  });
}

/** Returns undefined if the row has no billing day. */
function readDayCell(row: Row): CsvRow["billingDay"] {
  const column = row.columns.find((name) => DAY_COLUMN.test(name));
  const cell = column === undefined ? "" : readCell(row, column).trim();
  if (cell === "" || isNull(cell)) return undefined;
  return readWholeNumber(cell) ?? cell;
}

/** The columns may come in any order. An unknown one, such as "expires", may be meant to have an effect. */
function isHeader(columns: readonly string[], line: number): boolean {
  if (!columns.includes("key") || !columns.includes("plan")) return false;

  const names = columns
    .filter((name) => name !== "" && !NOTE_COLUMN.test(name))
    .map((name) => (DAY_COLUMN.test(name) ? "billingDay" : name));
  for (const [index, name] of names.entries()) {
    if (!COLUMNS.includes(name) && name !== "billingDay") {
      const remedy = 'name it "until", or "note" to have it ignored';
      throw new CsvError(`the column ${show(name)} is unknown: ${remedy}`, line);
    }
    if (names.indexOf(name) < index) throw new CsvError(`the column ${name} is named twice`, line);
  }
  return true;
}

function classifyAboveHeader(line: Cells, plans: readonly string[]) {
  const [key, plan] = [readCell(line, "key"), readCell(line, "plan")];
  if (key === "" || plan === "") return "title";

  const hasPlan = findPlan(plan, plans) !== undefined || isNull(plan);
  if (!hasTitleLabel(line)) return hasPlan ? "row" : "doubtful";
  // "Plan,Pro" says what the file lists, but a customer may be called "report".
  return hasPlan && !/^plans?:?$/i.test(key) ? "doubtful" : "title";
}

function rejectFirstLine(line: Line | undefined): never {
  if (line === undefined) throw new CsvError(`${NEEDS_HEADER}, but the file is empty`, 1);
  throw new CsvError(`${NEEDS_HEADER}, got ${show(line.text)}`, line.number);
}

/** It may be the end of the plan. */
function rejectUnnamedCell({ columns, cells, line }: Row): void {
  const unnamed = cells.find((cell, index) => cell !== "" && columns[index] === "");
  if (unnamed === undefined) return;
  throw new CsvError(`${show(unnamed)} is in a column without a name: name it, or delete it`, line);
}

/**
 * A spreadsheet turns "pro" into "Pro", and pandas turns "2" into "2.0". So the spelling only matters if several plans
 * differ in nothing else.
 */
function findPlan(written: string, plans: readonly string[]): string | undefined {
  const exact = plans.find((plan) => plan === written);
  if (exact !== undefined) return exact;

  const simplify = (name: string) => readWholeNumber(name) ?? name.toLowerCase();
  const similar = plans.filter((plan) => simplify(plan) === simplify(written.trim()));
  return similar.length === 1 ? similar[0] : undefined;
}

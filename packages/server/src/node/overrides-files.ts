// Adds the rows of each policy's `overridesFile` to its overrides.

import { readFileSync, statSync } from "node:fs";
import type { OverrideOptions, PolicyOptions } from "tidegate";
import { canonicalKey, describeProblem, didYouMean, show } from "tidegate/internal/options";
import { overrideEntries, parsePart, type ReportProblem, whyUnreadable } from "tidegate-schema";
import { MAX_FILE_BYTES } from "../config/find-file.ts";
import type { Loading } from "../config/loading.ts";
import { readCsvRows } from "../config/overrides-csv.ts";

/** A file that names the wrong plans may have a problem in each row. */
const MAX_PROBLEMS = 100;

/** Returns the overrides of the policy `name`, followed by the valid rows of `file`. */
export function appendOverrideRows(
  file: string,
  name: string,
  { overrides = [], plans = {} }: PolicyOptions,
  loading: Loading,
): OverrideOptions[] {
  const all = [...overrides];
  const bytes = read(file, name, loading);
  if (bytes === undefined) return all;
  const indexes = new Map(all.map(({ key }, index) => [canonicalKey(key), index]));
  const lines: number[] = [];
  loading.rows.set(name, { file, lines, start: all.length });
  const names = Object.keys(plans);
  const expected = `a plan of the policy ${name}`;
  const hasPlans = !loading.isWrong(["policies", name, "plans"]);
  let count = 0;
  const add = (message: string, line: number) => {
    if (++count <= MAX_PROBLEMS)
      loading.problems.push({ message, position: { file, line, column: 1 } });
  };
  const end = readCsvRows(bytes, (row, line) => {
    const before = count;
    const report: ReportProblem = (problem) => add(describeProblem(problem), line);
    parsePart(overrideEntries.key, row.key, report, ["key"]);
    if (row.until) parsePart(overrideEntries.until, row.until, report, ["until"]);
    if (hasPlans && !Object.hasOwn(plans, row.plan)) {
      const remedy =
        row.plan === ""
          ? "delete the row of a key without a plan"
          : (didYouMean(row.plan, names) ?? "add it to `plans`");
      report({ path: ["plan"], expected, got: show(row.plan), remedy });
    }
    if (count > before || !hasPlans) return;
    const first = indexes.get(canonicalKey(row.key));
    if (first !== undefined)
      return add(
        `key ${show(row.key)} is written twice, first as ${loading.nameOverride(name, first)}`,
        line,
      );
    indexes.set(canonicalKey(row.key), all.length);
    all.push(row);
    lines.push(line);
  });
  if (end !== undefined) add(end.message, end.line);
  if (count > MAX_PROBLEMS)
    loading.problems.push({
      message: `${file} has ${count} problems; the first ${MAX_PROBLEMS} are listed`,
    });
  return all;
}

function read(file: string, name: string, loading: Loading): Buffer | undefined {
  const path = loading.watch(file);
  let reason = `it has more than ${MAX_FILE_BYTES} bytes`;
  try {
    if (statSync(path).size <= MAX_FILE_BYTES) return readFileSync(path);
  } catch (error) {
    reason = whyUnreadable(error);
  }
  const problem = {
    expected: "a file that can be read",
    got: `${JSON.stringify(path)}: ${reason}`,
  };
  loading.report(["policies", name, "overridesFile"], problem);
  return undefined;
}

// Reads the `overridesFile` of a policy: a CSV file whose rows give keys their plans.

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
  const bytes = readFile(file, name, loading);
  if (bytes === undefined) return all;

  // Messages name a row by its line, so the load gets the list of lines before we fill it.
  const lines: number[] = [];
  loading.rows.set(name, { file, lines, start: all.length });
  const indexByKey = new Map(all.map(({ key }, index) => [canonicalKey(key), index]));

  // If the plans are wrong, that is reported already. No row can then be checked against them, or be used.
  const arePlansValid = !loading.isWrong(["policies", name, "plans"]);

  let problemCount = 0;
  function report(message: string, line: number): void {
    problemCount += 1;
    if (problemCount > MAX_PROBLEMS) return;
    loading.problems.push({ message, position: { file, line, column: 1 } });
  }

  const syntaxError = readCsvRows(bytes, (row, line) => {
    const problems = findFieldProblems(row);
    if (arePlansValid && !Object.hasOwn(plans, row.plan)) {
      problems.push(describeUnknownPlan(row.plan, name, Object.keys(plans)));
    }
    for (const problem of problems) report(problem, line);
    if (problems.length > 0 || !arePlansValid) return;

    const key = canonicalKey(row.key);
    const earlier = indexByKey.get(key);
    if (earlier !== undefined) {
      report(
        `key ${show(row.key)} is written twice, first as ${loading.nameOverride(name, earlier)}`,
        line,
      );
      return;
    }

    indexByKey.set(key, all.length);
    all.push(row);
    lines.push(line);
  });

  if (syntaxError !== undefined) report(syntaxError.message, syntaxError.line);
  if (problemCount > MAX_PROBLEMS) {
    const message = `${file} has ${problemCount} problems; the first ${MAX_PROBLEMS} are listed`;
    loading.problems.push({ message });
  }
  return all;
}

function findFieldProblems({ key, until }: OverrideOptions): string[] {
  const messages: string[] = [];
  const report: ReportProblem = (problem) => messages.push(describeProblem(problem));

  parsePart(overrideEntries.key, key, report, ["key"]);
  if (until) parsePart(overrideEntries.until, until, report, ["until"]);
  return messages;
}

function describeUnknownPlan(plan: string, policy: string, knownPlans: readonly string[]): string {
  const remedy =
    plan === ""
      ? "delete the row of a key without a plan"
      : (didYouMean(plan, knownPlans) ?? "add it to `plans`");
  return describeProblem({
    path: ["plan"],
    expected: `a plan of the policy ${policy}`,
    got: show(plan),
    remedy,
  });
}

/** Reports a file that cannot be read. The service reloads its configuration when the file changes. */
function readFile(file: string, name: string, loading: Loading): Buffer | undefined {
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

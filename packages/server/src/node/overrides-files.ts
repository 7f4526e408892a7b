// Reads the `overridesFile` of a policy: a CSV file whose rows give keys their plans.

import { readFileSync, statSync } from "node:fs";
import type { OverrideOptions, PolicyOptions } from "tidegate";
import { canonicalKey, describeProblem, didYouMean, show } from "tidegate/internal/options";
import { overrideEntries, parsePart, type ReportProblem, whyUnreadable } from "tidegate-schema";
import { MAX_FILE_BYTES } from "../config/find-file.ts";
import type { Loading } from "../config/loading.ts";
import { type CsvRows, nameOverride } from "../config/override-names.ts";
import { type CsvRow, readCsvRows } from "../config/overrides-csv.ts";

/** A file that names the wrong plans may have a problem in each row. */
const MAX_PROBLEMS = 100;

/** Returns the overrides of the policy `name`, followed by the valid rows of `file`. */
export function appendOverrideRows(
  file: string,
  name: string,
  { overrides = [], plans = {} }: PolicyOptions,
  loading: Loading,
): OverrideOptions[] {
  const bytes = readFile(file, name, loading);
  if (bytes === undefined) return [...overrides];

  const list = new OverrideList(name, file, overrides);
  const arePlansValid = !loading.isWrong(["policies", name, "plans"]);

  /** Adds the row to the list, or returns why it does not. */
  function addRow(row: CsvRow, line: number): string[] {
    const problems = findFieldProblems(row);
    // Invalid plans are reported already. No row can be checked against them, or be used.
    if (!arePlansValid) return problems;

    if (!Object.hasOwn(plans, row.plan)) {
      problems.push(describeUnknownPlan(row.plan, name, Object.keys(plans)));
    }
    return problems.length > 0 ? problems : list.add(row, line);
  }

  let problemCount = 0;
  function report(message: string, line: number): void {
    problemCount += 1;
    if (problemCount > MAX_PROBLEMS) return;
    loading.problems.push({ message, position: { file, line, column: 1 } });
  }

  const syntaxError = readCsvRows(bytes, (row, line) => {
    for (const problem of addRow(row, line)) report(problem, line);
  });
  if (syntaxError !== undefined) report(syntaxError.message, syntaxError.line);
  if (problemCount > MAX_PROBLEMS) {
    const message = `${file} has ${problemCount} problems; the first ${MAX_PROBLEMS} are listed`;
    loading.problems.push({ message });
  }

  loading.csvRows.set(name, list.rows);
  return list.overrides;
}

/** The overrides of a policy, each key at most once, and the lines of those that are rows. */
class OverrideList {
  readonly overrides: OverrideOptions[];
  readonly rows: CsvRows & { readonly lines: number[] };
  readonly #policy: string;
  readonly #indexByKey: Map<string, number>;

  /** @param inMainFile the overrides that come before the rows. */
  constructor(policy: string, file: string, inMainFile: readonly OverrideOptions[]) {
    this.overrides = [...inMainFile];
    this.rows = { file, firstIndex: inMainFile.length, lines: [] };
    this.#policy = policy;
    this.#indexByKey = new Map(inMainFile.map(({ key }, index) => [canonicalKey(key), index]));
  }

  /** Adds a row, or returns the problem that its key is taken. */
  add(row: CsvRow, line: number): string[] {
    const key = canonicalKey(row.key);
    const earlierIndex = this.#indexByKey.get(key);
    if (earlierIndex !== undefined) {
      const earlier = nameOverride(this.#policy, earlierIndex, this.rows);
      return [`key ${show(row.key)} is written twice, first as ${earlier}`];
    }

    this.#indexByKey.set(key, this.overrides.length);
    this.overrides.push(row);
    this.rows.lines.push(line);
    return [];
  }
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

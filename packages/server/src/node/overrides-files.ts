// Reads the `overridesFile` of a policy: a CSV file whose rows give keys their plans.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import {
  canonicalKey,
  describeProblem,
  didYouMean,
  isMarkedExact,
  ownCopy,
  show,
  unmarkExact,
} from "tidegate/internal/options";
import { overrideEntries, parsePart, type ReportProblem, whyUnreadable } from "tidegate-schema";
import type { Loading } from "../config/loading.ts";
import { type CsvRows, nameOverride } from "../config/override-names.ts";
import { type CsvRow, readCsvRows } from "../config/overrides-csv.ts";
import { LookalikeKeys } from "../config/read-csv.ts";
import { MAX_FILE_BYTES, readFileUpTo } from "../config/read-file.ts";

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
  function tryToAdd(row: CsvRow, line: number): string[] {
    const { override, problems } = validateFields(row);
    // Invalid plans are reported already. No row can be checked against them, or be used.
    if (!arePlansValid) return problems;

    if (row.plan !== undefined && !Object.hasOwn(plans, row.plan)) {
      problems.push(describeUnknownPlan(row.plan, name, Object.keys(plans)));
    }
    return problems.length > 0 ? problems : list.tryToAdd(override, line);
  }

  const problems = new RowProblems(file, loading);
  const lookalikes = new LookalikeKeys();
  let firstExactRow: string | undefined;
  const syntaxError = readCsvRows(bytes, Object.keys(plans), (row, line) => {
    lookalikes.check(row.key, line);
    if (isMarkedExact(row.key))
      firstExactRow ??= `${file}:${line}: key ${show(unmarkExact(row.key))}`;
    for (const message of tryToAdd(row, line)) problems.report(message, line);
  });
  if (syntaxError !== undefined) problems.report(syntaxError.message, syntaxError.line);
  problems.reportTotalIfCut();

  const warning = lookalikes.describe(file);
  if (warning !== undefined) loading.warnings.push(warning);
  if (firstExactRow !== undefined) {
    loading.warnings.push(
      `${firstExactRow} matches only itself; a pattern or an IP range belongs in the policy's overrides`,
    );
  }

  loading.csvRows.set(name, list.positions);
  return list.overrides;
}

/** Reports the problems of one file with their lines, up to MAX_PROBLEMS. */
class RowProblems {
  readonly #file: string;
  readonly #loading: Loading;
  #total = 0;

  constructor(file: string, loading: Loading) {
    this.#file = file;
    this.#loading = loading;
  }

  report(message: string, line: number): void {
    this.#total += 1;
    if (this.#total > MAX_PROBLEMS) return;
    this.#loading.problems.push({ message, position: { file: this.#file, line, column: 1 } });
  }

  reportTotalIfCut(): void {
    if (this.#total <= MAX_PROBLEMS) return;
    const message = `${this.#file} has ${this.#total} problems; the first ${MAX_PROBLEMS} are listed`;
    this.#loading.problems.push({ message });
  }
}

/** The overrides of a policy, each key at most once, and the lines of those that are rows. */
class OverrideList {
  readonly overrides: OverrideOptions[];
  readonly positions: CsvRows & { readonly lines: number[] };
  readonly #policy: string;
  readonly #indexByKey: Map<string, number>;

  /** @param inMainFile the overrides that come before the rows. */
  constructor(policy: string, file: string, inMainFile: readonly OverrideOptions[]) {
    this.overrides = [...inMainFile];
    this.positions = { file, firstIndex: inMainFile.length, lines: [] };
    this.#policy = policy;
    this.#indexByKey = new Map(inMainFile.map(({ key }, index) => [canonicalKey(key), index]));
  }

  /** Adds a row, or returns the problem that its key is taken. */
  tryToAdd(row: CsvRow, line: number): string[] {
    const key = canonicalKey(row.key);
    const earlierIndex = this.#indexByKey.get(key);
    if (earlierIndex !== undefined) {
      const earlier = nameOverride(this.#policy, earlierIndex, this.positions);
      return [`key ${show(row.key)} is written twice, first as ${earlier}`];
    }

    this.#indexByKey.set(key, this.overrides.length);
    this.overrides.push(row);
    this.positions.lines.push(line);
    return [];
  }
}

/** The override has its time in the notation of the library. */
function validateFields(row: CsvRow): { override: CsvRow; problems: string[] } {
  const problems: string[] = [];
  const report: ReportProblem = (problem) => problems.push(describeProblem(problem));

  parsePart(overrideEntries.key, row.key, report, ["key"]);
  if (row.billingDay !== undefined) {
    parsePart(overrideEntries.billingDay, row.billingDay, report, ["billingDay"]);
  }
  const until = row.until && parsePart(overrideEntries.until, row.until, report, ["until"]);
  return { override: until ? { ...row, until: ownCopy(until) } : row, problems };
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

  let reason: string;
  try {
    const bytes = readFileUpTo(MAX_FILE_BYTES, path);
    loading.room.requireForRows(bytes);
    return bytes;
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

// Runs a schema, and returns all its problems as data. Each problem travels inside an issue of valibot.

import { TidegateError } from "tidegate";
import { type FieldProblem, redactText, show } from "tidegate/internal/options";
import * as v from "valibot";

/** Checks any value, and converts it to `Output`. */
export type Schema<Output = unknown> = v.GenericSchema<unknown, Output>;

/** The type of the values that a schema returns. */
export type OutputOf<S extends Schema> = v.InferOutput<S>;

/** The keys and indexes that lead to a value. */
export type Path = readonly (string | number)[];

/** A problem that a schema has found. `describeProblem` of "tidegate/internal/options" gives its message. */
export type SchemaProblem = FieldProblem & {
  /** Whether a file should point at the last key of the path, and not at its value. */
  readonly atKey?: boolean;
  /** The path of an earlier value that this one repeats. */
  readonly repeats?: Path;
  /** Set for a duration that is a number. Code may write milliseconds so; the parsed value has them. */
  readonly isValidInCode?: boolean;
};

/** Receives a problem. */
export type ReportProblem = (problem: SchemaProblem) => void;

/** The result of `parse`. */
export interface Parsed<T> {
  /**
   * The value. With problems, it is the valid part, so that further checks can run: invalid optional entries have their
   * defaults, and invalid members of `named` are left out. Undefined if a required part is invalid.
   */
  readonly value: T | undefined;
  readonly problems: readonly SchemaProblem[];
}

/** Checks and converts `data`. It never throws for wrong data. */
export function parse<S extends Schema>(schema: S, data: unknown): Parsed<OutputOf<S>> {
  const { typed, output, issues = [] } = v.safeParse(schema, data);
  const problems = issues.map((issue) => {
    const { problem } = issue as { problem?: SchemaProblem };
    const path = issue.path?.map(({ key }) => key as string | number) ?? [];
    return below(
      path,
      problem ?? { path: [], expected: `${issue.expected}`, got: show(issue.input) },
    );
  });
  return { value: typed ? output : undefined, problems };
}

/** Returns the problem as one of the value at `path`. */
export function below(path: Path, problem: SchemaProblem): SchemaProblem {
  const repeats = problem.repeats && { repeats: [...path, ...problem.repeats] };
  return { ...problem, path: [...path, ...problem.path], ...repeats };
}

/** Returns a test of whether the value at a path is invalid, or is inside an invalid one, or contains one. */
export function wrongPaths(problems: readonly SchemaProblem[]): (path: Path) => boolean {
  const paths = problems.flatMap((problem) =>
    problem.unknown || problem.isValidInCode ? [] : [problem.path],
  );
  const startsOf = (path: Path) => ["", ...path.map((_, at) => path.slice(0, at + 1).join("\0"))];
  const ends = new Set(paths.map((path) => path.join("\0")));
  const starts = new Set(paths.flatMap(startsOf));
  return (path) => starts.has(path.join("\0")) || startsOf(path).some((start) => ends.has(start));
}

/** Runs a check of the library. If it rejects, reports its problem without passwords, and returns undefined. */
export function attempt<T>(check: () => T, report: ReportProblem): T | undefined {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof TidegateError) || error.problem === undefined) throw error;
    const { problem } = error;
    report(problem.got === undefined ? problem : { ...problem, got: redactText(problem.got) });
    return undefined;
  }
}

/**
 * Returns a schema with the JSON Schema of `shape`, which checks values with `run`. Valibot's own schemas stop at the
 * first unknown key, skip keys such as "constructor", and keep no valid part.
 * @param run returns undefined if the value is invalid.
 */
export function withRun<S extends Schema>(
  shape: v.GenericSchema,
  run: (input: unknown, report: ReportProblem) => OutputOf<S> | undefined,
): S {
  const runOn = (dataset: v.UnknownDataset) => {
    const issues: object[] = [];
    const value = run(dataset.value, (problem) => issues.push({ kind: "schema", problem }));
    return { typed: value !== undefined, value, issues: issues.length > 0 ? issues : undefined };
  };
  return v._standardSchema<S>({ ...shape, "~run": runOn } as never);
}

/** Parses a part of a value, and reports its problems below `path`. */
export function parsePart<T>(
  schema: Schema<T>,
  input: unknown,
  report: ReportProblem,
  path: Path = [],
): T | undefined {
  const { value, problems } = parse(schema, input);
  for (const problem of problems) report(below(path, problem));
  return value;
}

/**
 * Converts the valid part of a value, as `parse` describes it. A problem that `change` reports is dropped if its path
 * has a problem already: it would only be a consequence.
 * @param change returns undefined, after a report, if the value is invalid.
 */
export function convert<S extends Schema, T>(
  schema: S,
  change: (
    value: OutputOf<S>,
    report: ReportProblem,
    isWrong: (path: Path) => boolean,
  ) => T | undefined,
): Schema<T> {
  return withRun(schema, (input, report) => {
    const { value, problems } = parse(schema, input);
    for (const problem of problems) report(problem);
    if (value === undefined) return undefined;
    const isWrong = wrongPaths(problems);
    return change(value, (problem) => isWrong(problem.path) || report(problem), isWrong);
  });
}

/** Adds a check across the parts of a value. It runs as a conversion does. */
export function refine<S extends Schema>(
  schema: S,
  check: (value: OutputOf<S>, report: ReportProblem, isWrong: (path: Path) => boolean) => void,
): S {
  return convert(schema, (value, report, isWrong) => {
    check(value, report, isWrong);
    return value;
  }) as S;
}

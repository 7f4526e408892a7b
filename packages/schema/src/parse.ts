// Runs a schema, and returns all its problems as data. Schemas are those of valibot, so that their types and their JSON
// Schema follow from them. But valibot's own checks stop at the first unknown key, skip keys such as "constructor", and
// return nothing if anything is invalid. So `withRun` replaces them, and passes our problems inside valibot's issues.
//
// A value with problems may still be partly usable. In `{ port: "x", host: "a" }`, an optional `port` is reported and
// gets its default. Checks across the whole value then still run, so that the user sees all mistakes at once. They stay
// silent about `port`, since a further problem there would only be a consequence of the first.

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
  /** Set for a duration without a unit, such as 500. Only files forbid that, so it is parsed as milliseconds. */
  readonly isValidInCode?: boolean;
};

/** Receives a problem. */
export type ReportProblem = (problem: SchemaProblem) => void;

/** Whether the value at a path is invalid, or is inside an invalid one, or contains one. */
type WrongPathTest = (path: Path) => boolean;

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
  return { value: typed ? output : undefined, problems: issues.map(toProblem) };
}

/** An issue from `withRun` carries its problem. Those of valibot's own schemas are translated. */
function toProblem(issue: v.GenericIssue & { readonly problem?: SchemaProblem }): SchemaProblem {
  const path = issue.path?.map(({ key }) => key as string | number) ?? [];
  const problem = issue.problem ?? {
    path: [],
    expected: `${issue.expected}`,
    got: show(issue.input),
  };
  return below(path, problem);
}

/** Puts `path` in front of the paths in a problem. */
export function below(path: Path, problem: SchemaProblem): SchemaProblem {
  const moved = { ...problem, path: [...path, ...problem.path] };
  return problem.repeats ? { ...moved, repeats: [...path, ...problem.repeats] } : moved;
}

/** With a problem at `a.b`, the paths `a`, `a.b` and `a.b.c` are wrong, but `a.x` is not. */
export function createWrongPathTest(problems: readonly SchemaProblem[]): WrongPathTest {
  // An unknown key and a duration without a unit leave the parsed value usable.
  const paths = problems
    .filter(({ unknown, isValidInCode }) => !unknown && !isValidInCode)
    .map(({ path }) => path);
  const invalid = new Set(paths.map(idOf));
  const containingInvalid = new Set(paths.flatMap(listPrefixIds));

  return (path) =>
    containingInvalid.has(idOf(path)) || listPrefixIds(path).some((id) => invalid.has(id));
}

function idOf(path: Path): string {
  return path.join("\0");
}

/** Includes the empty path, and the path itself. */
function listPrefixIds(path: Path): string[] {
  return Array.from({ length: path.length + 1 }, (_, length) => idOf(path.slice(0, length)));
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
 * Returns a schema that has the JSON Schema of `shape`, but checks values with `run`.
 * @param run returns undefined if the value is invalid.
 */
export function withRun<S extends Schema>(
  shape: v.GenericSchema,
  run: (input: unknown, report: ReportProblem) => OutputOf<S> | undefined,
): S {
  // "~run" is the method by which valibot runs a schema. `typed` tells it whether the value is usable.
  const runOn = (dataset: v.UnknownDataset) => {
    const issues: object[] = [];
    const value = run(dataset.value, (problem) => issues.push({ kind: "schema", problem }));
    return { typed: value !== undefined, value, issues: issues.length > 0 ? issues : undefined };
  };
  // Valibot has no public way to replace that method. This helper is how it completes each of its own schemas.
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
  change: (value: OutputOf<S>, report: ReportProblem, isWrong: WrongPathTest) => T | undefined,
): Schema<T> {
  return withRun(schema, (input, report) => {
    const { value, problems } = parse(schema, input);
    for (const problem of problems) report(problem);
    if (value === undefined) return undefined;

    const isWrong = createWrongPathTest(problems);
    const reportIfNew: ReportProblem = (problem) => {
      if (!isWrong(problem.path)) report(problem);
    };
    return change(value, reportIfNew, isWrong);
  });
}

/** Adds a check across the parts of a value. Like `convert`, it also runs if only some of them are valid. */
export function refine<S extends Schema>(
  schema: S,
  check: (value: OutputOf<S>, report: ReportProblem, isWrong: WrongPathTest) => void,
): S {
  return convert(schema, (value, report, isWrong) => {
    check(value, report, isWrong);
    return value;
  }) as S;
}

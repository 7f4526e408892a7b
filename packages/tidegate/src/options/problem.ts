// Errors of options and requests are data, a FieldProblem. This file builds their messages, and moves them to other
// paths.

import {
  type ErrorCode,
  type FieldPath,
  type FieldProblem,
  formatPath,
  TidegateError,
} from "../errors.ts";
import { redactUrl } from "./redact.ts";

/** The name of an option or field, or its path. */
export type FieldName = string | FieldPath;

/** Returns the path of a field, or of a field inside it. */
export function pathOf(field: FieldName, ...inner: FieldPath): FieldPath {
  return typeof field === "string" ? [field, ...inner] : [...field, ...inner];
}

/** Returns the message of a problem: "capacity must be a positive integer, got -1". */
export function describeProblem(problem: FieldProblem): string {
  const { got, remark, remedy } = problem;
  const value = got === undefined ? "" : `, got ${got}`;
  return `${describeHead(problem)}${value}${remark ? ` (${remark})` : ""}${remedy ? `; ${remedy}` : ""}`;
}

function describeHead({ path, expected, wrong, unknown, owner, sentence }: FieldProblem): string {
  const names = path.map(redact);
  const field = formatPath(names);
  if (sentence !== undefined) return path.length > 1 ? `${field}: ${sentence}` : sentence;
  if (unknown === undefined) return `${field || "the value"} ${wrong ?? `must be ${expected}`}`;
  const location = formatPath(names.slice(0, -1)) || owner;
  return `unknown ${unknown} ${show(path.at(-1))}${location ? ` of ${location}` : ""}`;
}

/** Creates the error for a problem. */
export function invalid(
  problem: FieldProblem,
  code: ErrorCode = "INVALID_OPTION",
  cause?: unknown,
): TidegateError {
  return new TidegateError(code, describeProblem(problem), { problem, cause });
}

/** Returns the same error under another path, such as `["ttl_ms"]` for `["ttl"]`. Other errors stay as they are. */
export function withPath<Thrown>(
  error: Thrown,
  move: FieldPath | ((path: FieldPath) => FieldPath),
): Thrown | TidegateError {
  if (!(error instanceof TidegateError) || error.problem === undefined) return error;
  const { problem, code, cause } = error;
  const path = typeof move === "function" ? move(problem.path) : move;
  return path === problem.path ? error : invalid({ ...problem, path }, code, cause);
}

/** Returns the result of `check`. If it throws a problem, its path gets `prefix` in front. */
export function within<Result>(prefix: FieldName, check: () => Result): Result {
  try {
    return check();
  } catch (error) {
    throw withPath(error, (path) => pathOf(prefix, ...path));
  }
}

/** Formats a value for a message: on one line, shortened, and without the password of a URL. */
export function show(value: unknown): string {
  if (value === undefined) return "nothing";
  if (typeof value === "string") return JSON.stringify(clip(redact(value)));
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return "a function";
  if (typeof value === "object" && value !== null) {
    try {
      return clip(JSON.stringify(value) ?? String(value));
    } catch {
      return Object.prototype.toString.call(value);
    }
  }
  return String(value);
}

function redact<T>(value: T): T | string {
  // "2001:db8::/32" is no URL.
  return typeof value === "string" && /[^:]:\//.test(value) ? redactUrl(value) : value;
}

function clip(text: string): string {
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
}

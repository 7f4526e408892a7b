// An error about an option or a request carries its parts as data: a FieldProblem. This file builds the message from
// those parts. So a caller that knows the option by another path, as a configuration file does, can get the same error
// with that path.

import {
  type ErrorCode,
  type FieldPath,
  type FieldProblem,
  formatPath,
  TidegateError,
} from "../errors.ts";
import { hideNamedPassword, redactUrl } from "./redact.ts";

const MAX_SHOWN_LENGTH = 80;

/** The name of an option or field, or its path. */
export type FieldName = string | FieldPath;

/** Returns the path of a field, or of a field inside it. */
export function pathOf(field: FieldName, ...inner: FieldPath): FieldPath {
  return typeof field === "string" ? [field, ...inner] : [...field, ...inner];
}

/** Returns the message of a problem: "capacity must be a positive integer, got -1". */
export function describeProblem(problem: FieldProblem): string {
  const { got, remark, remedy } = problem;
  let message = describeFault(problem);
  if (got !== undefined) message += `, got ${got}`;
  if (remark) message += ` (${remark})`;
  if (remedy) message += `; ${remedy}`;
  return message;
}

/** Returns the beginning of the message. The first that is given of its four forms applies. */
function describeFault(problem: FieldProblem): string {
  const { path, sentence, unknown: unknownKind, owner, wrong: predicate, expected } = problem;
  const names = path.map(redact);
  const field = formatPath(names);

  // A whole sentence: "redisStore must be given one of url, client and send".
  if (sentence !== undefined) return path.length > 1 ? `${field}: ${sentence}` : sentence;

  // An unknown name, with its place or the function that was called: 'unknown option "prefx" of redisStore'.
  if (unknownKind !== undefined) {
    const location = formatPath(names.slice(0, -1)) || owner;
    const fault = `unknown ${unknownKind} ${show(path.at(-1))}`;
    return location ? `${fault} of ${location}` : fault;
  }

  // Free words after the field: "url needs ioredis 5 or later".
  const subject = field || "the value";
  if (predicate !== undefined) return `${subject} ${predicate}`;

  // The valid values: "capacity must be a positive integer".
  return `${subject} must be ${expected}`;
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

/** Returns the result of `check`. If it throws an error about a field, that field's path gets `prefix` in front. */
export function within<Result>(prefix: FieldName, check: () => Result): Result {
  try {
    return check();
  } catch (error) {
    throw withPath(error, (path) => pathOf(prefix, ...path));
  }
}

/**
 * Removes "policies.NAME" from the path in an error, for a caller that builds a policy from options of its own. The
 * user of limitRequests() has written `timeout`, so an error must not name `policies.login.timeout`.
 */
export function withoutPolicyPath<Result>(create: () => Result): Result {
  try {
    return create();
  } catch (error) {
    throw withPath(error, (path) => (path[0] === "policies" ? path.slice(2) : path));
  }
}

/** Formats a value for a message: on one line, shortened, and without a secret from a URL or an object. */
export function show(value: unknown): string {
  if (value === undefined) return "nothing";
  if (typeof value === "string") return JSON.stringify(clip(redact(value)));
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return "a function";
  if (Array.isArray(value)) return clip(showList(value));
  if (typeof value === "object" && value !== null) return clip(showObject(value));
  return String(value);
}

/** Lists inside the list are left out, because it may contain itself. */
function showList(list: readonly unknown[]): string {
  const items = list.slice(0, MAX_SHOWN_LENGTH);
  return `[${items.map((item) => (Array.isArray(item) ? "[...]" : show(item))).join(",")}]`;
}

/**
 * An object in the wrong place is often a database client or its settings, and a password may be under any name there.
 * So we show only its class or the names of its fields, and no value but true and false.
 */
function showObject(object: object): string {
  const className: unknown = Object.getPrototypeOf(object)?.constructor?.name;
  if (className && className !== "Object") return `an instance of ${className}`;

  const fields = Object.entries(object).map(([field, value]) => {
    const name = /^\w+$/.test(field) ? field : show(field);
    return typeof value === "boolean" ? `${name}: ${value}` : name;
  });
  return fields.length === 0 ? "{}" : `{ ${fields.join(", ")} }`;
}

function redact<T>(value: T): T | string {
  if (typeof value !== "string") return value;

  // A URL has ":/" after its scheme. The IP range "2001:db8::/32" has it too, but after another colon.
  const isUrl = /[^:]:\//.test(value);
  // A URL may also lack its scheme, as in "user:password@host:6379". Without a port, that could be an email address.
  const hasLoginAndPort = /@[\w.-]+:\d/.test(value);
  return isUrl || hasLoginAndPort ? redactUrl(value) : hideNamedPassword(value);
}

function clip(text: string): string {
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH - 3)}...` : text;
}

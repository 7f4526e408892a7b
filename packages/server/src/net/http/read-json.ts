// Checks the JSON of a request against its declaration. It stops at the first problem, and copies nothing: this is the
// path of every check over HTTP.

import { type FieldPath, invalid, show, unknownKey } from "tidegate/internal/options";
import * as v from "valibot";
import { ProblemError } from "../../base/problem.ts";

/** The parts of valibot's schemas that declare a request. A `message` describes the valid values. */
interface Declared extends v.GenericSchema {
  readonly message?: string;
  readonly wrapped?: Declared;
  readonly entries?: Readonly<Record<string, Declared>>;
  readonly item?: Declared;
}

/**
 * Returns `value` unchanged if the names and types of its fields are right.
 * @param path of the value, if it is not the whole body.
 * @throws TidegateError INVALID_REQUEST with the path of the field.
 */
export function readJson<T>(
  schema: v.GenericSchema<unknown, T>,
  value: unknown,
  path: FieldPath = [],
): T {
  validate(schema, value, path);
  return value as T;
}

function validate(schema: Declared, value: unknown, path: FieldPath): void {
  const { wrapped, entries, item, message } = schema;
  if (wrapped !== undefined) {
    if (value !== undefined) validate(wrapped, value, path);
  } else if (entries !== undefined) {
    if (typeof value !== "object" || value === null || Array.isArray(value))
      throw wrong(path, `an object with ${Object.keys(entries).join(", ")}`, value);
    const given = value as Readonly<Record<string, unknown>>;
    for (const name in given) {
      if (Object.hasOwn(entries, name)) continue;
      const problem = unknownKey([...path, name.slice(0, 64)], Object.keys(entries), "field");
      throw invalid(problem, "INVALID_REQUEST");
    }
    for (const name in entries) {
      const entry = entries[name]!;
      if (given[name] !== undefined || entry.wrapped === undefined)
        validate(entry, given[name], [...path, name]);
    }
  } else if (item !== undefined) {
    if (!Array.isArray(value)) throw wrong(path, message, value);
    const { maxItems } = v.getMetadata(schema) as { maxItems: number };
    if (value.length > maxItems) throw wrong(path, `at most ${maxItems}`, value.length);
    for (const [index, element] of value.entries()) validate(item, element, [...path, index]);
  } else if (!v.is(schema, value)) throw wrong(path, message, value);
}

function wrong(path: FieldPath, expected: string | undefined, value: unknown): Error {
  const got = show(value);
  if (path.length > 0) return invalid({ path, expected, got }, "INVALID_REQUEST");
  return new ProblemError("invalid-request", `The body must be ${expected}, got ${got}`);
}

/** Parses JSON. Returns invalid JSON as it is, which readJson then rejects. */
export function jsonOrText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** Reads a query string like a body. A field that occurs twice becomes a list, which is rejected as the wrong type. */
export function readQuery<T>(schema: v.GenericSchema<unknown, T>, query: string): T {
  const entries = new Map(Object.entries((schema as Declared).entries!));
  const values = new Map<string, unknown>();
  for (const part of query.split("&").filter((text) => text !== "")) {
    const [name = "", ...rest] = part.split("=");
    try {
      const text = decodeURIComponent(rest.join("=").replaceAll("+", " "));
      const field = decodeURIComponent(name);
      const type = entries.get(field)?.wrapped?.type;
      const value = type === "custom" ? jsonOrText(text) : text;
      values.set(field, values.has(field) ? [values.get(field), value] : value);
    } catch {
      const field = entries.has(name) ? name : undefined;
      const detail = `${field ?? "the query"} must be percent-encoded UTF-8`;
      throw new ProblemError("invalid-request", detail, field);
    }
  }
  return readJson(schema, Object.fromEntries(values));
}

// Checks the JSON of a request against its declaration. It stops at the first problem, and copies nothing: this is the
// path of every check over HTTP.

import { type FieldPath, invalid, show, unknownKey } from "tidegate/internal/options";
import * as v from "valibot";
import { ProblemError } from "../../base/problem.ts";

/** An error repeats only so much of an unknown field's name. */
const MAX_SHOWN_NAME = 64;

/** The properties of valibot's schemas that the check reads. */
interface Declared extends v.GenericSchema {
  /** Describes the valid values. */
  readonly message?: string;
  /** Set for an optional value. */
  readonly wrapped?: Declared;
  /** Set for an object. */
  readonly entries?: Fields;
  /** Set for an array. */
  readonly item?: Declared;
}

type Fields = Readonly<Record<string, Declared>>;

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
    validateObject(entries, value, path);
  } else if (item !== undefined) {
    validateArray(schema, item, value, path);
  } else if (!v.is(schema, value)) {
    throw mismatch(path, message, value);
  }
}

function validateObject(fields: Fields, value: unknown, path: FieldPath): void {
  if (!isObject(value))
    throw mismatch(path, `an object with ${Object.keys(fields).join(", ")}`, value);

  for (const name in value) {
    if (Object.hasOwn(fields, name)) continue;
    const problem = unknownKey(
      [...path, name.slice(0, MAX_SHOWN_NAME)],
      Object.keys(fields),
      "field",
    );
    throw invalid(problem, "INVALID_REQUEST");
  }

  for (const name in fields) {
    const field = fields[name]!;
    // Most optional fields are absent. Skipping them here saves building their paths.
    const isOmitted = value[name] === undefined && field.wrapped !== undefined;
    if (!isOmitted) validate(field, value[name], [...path, name]);
  }
}

function validateArray(schema: Declared, item: Declared, value: unknown, path: FieldPath): void {
  if (!Array.isArray(value)) throw mismatch(path, schema.message, value);

  const { maxItems } = v.getMetadata(schema) as { maxItems: number };
  if (value.length > maxItems) throw mismatch(path, `at most ${maxItems}`, value.length);
  for (const [index, element] of value.entries()) validate(item, element, [...path, index]);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function mismatch(path: FieldPath, expected: string | undefined, value: unknown): Error {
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
  const { entries = {} }: Declared = schema;
  const fields = new Map(Object.entries(entries));

  const values = new Map<string, unknown>();
  for (const parameter of query.split("&")) {
    if (parameter === "") continue;
    const { name, text } = decodeParameter(parameter, fields);
    // An optional field with a custom check, such as a cost, is written as JSON. All others are strings.
    const isJson = fields.get(name)?.wrapped?.type === "custom";
    const value = isJson ? jsonOrText(text) : text;
    values.set(name, values.has(name) ? [values.get(name), value] : value);
  }
  return readJson(schema, Object.fromEntries(values));
}

/** Decodes "name=text". Unlike URLSearchParams, it rejects invalid UTF-8, which would make different keys equal. */
function decodeParameter(parameter: string, fields: ReadonlyMap<string, Declared>) {
  const [name = "", ...rest] = parameter.split("=");
  const text = rest.join("=").replaceAll("+", " ");
  try {
    return { name: decodeURIComponent(name), text: decodeURIComponent(text) };
  } catch {
    const field = fields.has(name) ? name : undefined;
    const detail = `${field ?? "the query"} must be percent-encoded UTF-8`;
    throw new ProblemError("invalid-request", detail, field);
  }
}

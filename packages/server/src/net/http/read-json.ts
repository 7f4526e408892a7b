// Checks the input of a request, a JSON body or a query string, against a schema of valibot.
//
// This is the path of every check over HTTP. Valibot's own parser would copy the value, so this file walks through
// optional values, objects and arrays itself, and stops at the first problem. Valibot checks only the leaves.
//
// It expects two things of a schema: an array has `maxItems` in its metadata, and each `message` completes "must be".

import { type FieldPath, invalid, show, unknownKey } from "tidegate/internal/options";
import * as v from "valibot";
import { ProblemError } from "../../base/problem.ts";

/** An error repeats only so much of an unknown field's name. */
const MAX_SHOWN_NAME = 64;

/** The properties of valibot's schemas that the check reads. */
interface SchemaNode extends v.GenericSchema {
  /** Describes the valid values. */
  readonly message?: string;
  /** Set for an optional value. */
  readonly wrapped?: SchemaNode;
  /** Set for an object. */
  readonly entries?: Fields;
  /** Set for an array. */
  readonly item?: SchemaNode;
}

type Fields = Readonly<Record<string, SchemaNode>>;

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

function validate(schema: SchemaNode, value: unknown, path: FieldPath): void {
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

function validateArray(
  schema: SchemaNode,
  item: SchemaNode,
  value: unknown,
  path: FieldPath,
): void {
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
  const { entries = {} }: SchemaNode = schema;
  const fields = new Map(Object.entries(entries));

  const values = new Map<string, unknown>();
  for (const parameter of query.split("&")) {
    if (parameter === "") continue;
    const { name, text } = decodeParameter(parameter, fields);
    const value = isWrittenAsJson(fields.get(name)) ? jsonOrText(text) : text;
    values.set(name, values.has(name) ? [values.get(name), value] : value);
  }
  return readJson(schema, Object.fromEntries(values));
}

/** In a query, an optional field with a custom check is JSON, such as cost={"tokens":5}. All others are strings. */
function isWrittenAsJson(field: SchemaNode | undefined): boolean {
  return field?.wrapped?.type === "custom";
}

/** Decodes "name=text". Unlike URLSearchParams, it rejects invalid UTF-8, which would make different keys equal. */
function decodeParameter(parameter: string, fields: ReadonlyMap<string, SchemaNode>) {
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

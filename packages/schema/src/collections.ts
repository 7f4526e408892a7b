// Schemas of maps and lists. They report all their problems. A key without a value, such as `overrides:` with only
// comments below it, is an empty map or list. A section is a map with known keys, and its entries are their schemas.
//
// Each schema has two halves, which `withRun` joins. Its `shape` is valibot's, and only provides the JSON Schema. The
// function after it does the checking, since valibot's own would stop at the first unknown key.

import { unknownKey } from "tidegate/internal/options";
import * as v from "valibot";
import { isOptional, optional } from "./entries.ts";
import {
  type OutputOf,
  parse,
  parsePart,
  type ReportProblem,
  type Schema,
  withRun,
} from "./parse.ts";
import { describeKind, word } from "./values.ts";

/** The schemas of a section, by key. */
export type Entries = Readonly<Record<string, Schema>>;

/** The value of a section with these entries. */
export type SectionOf<E extends Entries> = OutputOf<v.StrictObjectSchema<E, undefined> & Schema>;

/** A schema of a map with known keys. */
export type Section<E extends Entries> = Schema<SectionOf<E>> & { readonly entries: E };

/**
 * A map with known keys. It reports each unknown key, with the one that may be meant.
 * @param example a valid map, for messages.
 */
export function section<E extends Entries>(entries: E, example: string): Section<E> {
  const known = Object.keys(entries);
  const shape = v.strictObject(entries);
  return withRun<Section<E>>(shape, (input, report) => {
    const given = readMap(input, example, report);
    if (given === undefined) return undefined;

    for (const key of Object.keys(given)) {
      if (!known.includes(key)) report({ ...unknownKey([key], known, "key"), atKey: true });
    }

    const output: Record<string, unknown> = {};
    let isValid = true;
    for (const [key, entry] of Object.entries(entries)) {
      const read = isOptional(entry) ? readOptional : readRequired;
      const value = read(entry, key, given[key], report);
      if (value !== undefined) output[key] = value;
      else if (!isOptional(entry)) isValid = false;
    }
    return isValid ? (output as SectionOf<E>) : undefined;
  });
}

/** An entry that is absent or invalid gets its default. */
function readOptional(entry: Schema, key: string, input: unknown, report: ReportProblem): unknown {
  const value = input === undefined ? undefined : parsePart(entry, input, report, [key]);
  if (value !== undefined) return value;

  const defaultValue: unknown = v.getDefault(entry);
  return defaultValue === undefined ? undefined : parse(entry, defaultValue).value;
}

/** An entry that is absent or invalid gives undefined, unless its schema returns a placeholder with its problems. */
function readRequired(entry: Schema, key: string, input: unknown, report: ReportProblem): unknown {
  if (input !== undefined) return parsePart(entry, input, report, [key]);

  // The message should say what to write. Only the schema knows that, and says it when it rejects `undefined`.
  const { value, problems } = parse(entry, undefined);
  const expected = problems[0]?.expected ?? "a value";
  report({ path: [key], wrong: `is missing: write ${expected}`, atKey: true });
  return value;
}

/** One of several sections, chosen by the value of `key`. Each section must have that key itself. */
export function variant<S extends Schema & { readonly entries: Entries }>(
  key: string,
  sections: Readonly<Record<string, S>>,
  example: string,
): Schema<OutputOf<S>> {
  const choices = Object.values(sections);
  const byName = new Map<unknown, Schema>(Object.entries(sections));

  // If no section is chosen, this one reports the wrong name, and the keys that none of the sections has.
  const allKeys = choices.flatMap(({ entries }) => Object.keys(entries));
  const anyEntries = Object.fromEntries(allKeys.map((name) => [name, optional(v.unknown())]));
  const unknownVariant = section({ ...anyEntries, [key]: word(Object.keys(sections)) }, example);

  const shape = v.variant(key, choices as never);
  return withRun(shape, (input, report) => {
    const name = (input as Record<string, unknown> | null | undefined)?.[key];
    return parsePart<unknown>(byName.get(name) ?? unknownVariant, input, report) as never;
  });
}

/** A map from names that the user chooses to values of one schema. Invalid members are reported and left out. */
export function named<T>(
  name: Schema<string>,
  member: Schema<T>,
  example: string,
): Schema<Readonly<Record<string, T>>> {
  // The converter to JSON Schema accepts no other type of key.
  const shape = v.record({ ...name, type: "string" } as v.GenericSchema<string>, member);
  return withRun(shape, (input, report) => {
    const given = readMap(input, example, report);
    if (given === undefined) return undefined;

    const members: [string, T][] = [];
    for (const [key, value] of Object.entries(given)) {
      const validName = parsePart(name, key, ({ expected }) =>
        report({ path: [key], wrong: `has an invalid name: write ${expected}`, atKey: true }),
      );
      const output = parsePart(member, value ?? null, report, [key]);
      if (validName !== undefined && output !== undefined) members.push([key, output]);
    }
    return Object.fromEntries(members);
  });
}

function readMap(input: unknown, example: string, report: ReportProblem) {
  if (input === null) return {};
  if (describeKind(input) === "a map") return input as Readonly<Record<string, unknown>>;
  report({ path: [], expected: `a map such as ${example}`, got: describeKind(input) });
  return undefined;
}

/**
 * A list, with `min` to `max` items. One invalid item makes the whole list invalid.
 * @param expected for messages, such as "a list of 1 to 8 limits".
 */
export function list<T>(
  item: Schema<T>,
  expected: string,
  { min = 0, max = Number.POSITIVE_INFINITY } = {},
): Schema<readonly T[]> {
  const keywords: Record<string, unknown> = { type: "array" };
  if (min > 0) keywords.minItems = min;
  if (Number.isFinite(max)) keywords.maxItems = max;

  const shape = v.pipe(v.array(item), v.metadata(keywords));
  return withRun(shape, (input, report) => {
    const items = input === null ? [] : input;
    if (!Array.isArray(items) || items.length < min || items.length > max) {
      const got = Array.isArray(items) ? `${items.length} of them` : describeKind(input);
      report({ path: [], expected, got });
      return undefined;
    }

    const output = Array.from(items, (element, index) => parsePart(item, element, report, [index]));
    return output.every((element) => element !== undefined) ? output : undefined;
  });
}

/** One value, or a list. The result is always a list. */
export function oneOrMany<T>(item: Schema<T>, { mayBeEmpty = false } = {}): Schema<readonly T[]> {
  const many = list(item, "one value, or a list of at least one", { min: mayBeEmpty ? 0 : 1 });
  const shape = v.union([item, many]);
  return withRun(shape, (input, report) => {
    if (Array.isArray(input)) return parsePart(many, input, report);
    const parsed = parsePart(item, input, report);
    return parsed === undefined ? undefined : [parsed];
  });
}

/** Uses the first schema for the values that `isFirst` accepts, and else the second. */
export function either<A, B>(
  isFirst: (input: unknown) => boolean,
  first: Schema<A>,
  second: Schema<B>,
): Schema<A | B> {
  const shape = v.union([first, second]);
  return withRun(shape, (input, report) =>
    parsePart<A | B>(isFirst(input) ? first : second, input, report),
  );
}

/** A schema that contains itself, such as a tree of rules. */
export function recursive<T>(get: () => Schema<T>): Schema<T> {
  return v.lazy(get);
}

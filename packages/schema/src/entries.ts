// An entry is a key of a map with its schema. These functions make it optional, and attach the notes from which the
// documentation and the JSON Schema are generated.

import * as v from "valibot";
import type { Schema } from "./parse.ts";

/** The documentation of an entry. */
export interface Notes {
  /** In Markdown, with links from the folder `docs`. */
  readonly description?: string;
  /** The default in words, if the schema does not fill it in. */
  readonly otherwise?: string;
  /** The environment variable that overrides the entry, if its name does not follow from the path. */
  readonly variable?: string;
  /** Whether a running service applies changes of the entry. Others need a restart. */
  readonly reloads?: boolean;
}

/** An entry that may be left out. Its `default` is written as in a file, such as "10s". */
export function optional<S extends Schema>(
  schema: S,
  notes: Notes & { readonly default: unknown },
): v.ExactOptionalSchema<S, NonNullable<unknown>>;
export function optional<S extends Schema>(
  schema: S,
  notes?: Notes,
): v.ExactOptionalSchema<S, undefined>;
export function optional(schema: Schema, notes: Notes & { readonly default?: unknown } = {}) {
  const { default: defaultValue, ...rest } = notes;
  return v.pipe(v.exactOptional(schema, defaultValue), v.metadata(rest)) as Schema;
}

/** A required entry with its description. */
export function described<S extends Schema>(schema: S, description: string): S {
  return v.pipe(schema, v.metadata({ description })) as Schema as S;
}

/** Returns the notes of an entry, and the keywords of its value. */
export function notesOf(schema: Schema): Notes & Readonly<Record<string, unknown>> {
  const { wrapped } = schema as { wrapped?: Schema };
  const inherited = wrapped ? notesOf(wrapped) : {};
  return { ...inherited, ...v.getMetadata(schema) };
}

export function isOptional(entry: Schema): boolean {
  return entry.type === "exact_optional";
}

// Building blocks for the JSON of the HTTP API and the admin API. The types and the OpenAPI documents follow from it.

import * as v from "valibot";

/** Adds a description, or other keywords of JSON Schema. They check nothing. */
export function about<S extends v.GenericSchema>(schema: S, notes: string | object | undefined): S {
  if (notes === undefined) return schema;
  const keywords = typeof notes === "string" ? { description: notes } : { ...notes };
  return v.pipe(schema, v.metadata(keywords)) as v.GenericSchema as S;
}

/** An optional field with a description, or with other keywords. */
export const optionalOf = <S extends v.GenericSchema>(schema: S, notes: string | object) =>
  v.optional(about(schema, notes));

/** An object with a name of its own in the OpenAPI document. */
export function resource<Entries extends v.ObjectEntries>(
  title: string,
  entries: Entries,
  description?: string,
) {
  return about(v.strictObject(entries), { title, description });
}

export function listOf<Item>(item: v.GenericSchema<unknown, Item>, description?: string) {
  return about(v.array(item), description) as v.GenericSchema<unknown, readonly Item[]>;
}

export const text = (description?: string) => about(v.string(), description);

/** An optional string in a query. */
export const parameter = (description: string) => v.optional(text(description));

export const flag = (description?: string) => about(v.boolean(), description);

export const count = (description?: string) =>
  about(v.number(), { type: "integer", minimum: 0, description });

export const integer = (description?: string) =>
  about(v.number(), { type: "integer", description });

/** ISO 8601, in UTC. */
export const time = (description?: string) =>
  about(v.string(), { format: "date-time", description });

// Converts a schema of valibot, or of tidegate-schema, to JSON Schema.

import { toJsonSchema } from "@valibot/to-json-schema";
import { GROUPED, type Notes } from "tidegate-schema";
import type { GenericSchema } from "valibot";

export type JsonSchema = Record<string, unknown>;

interface Options {
  /** Schemas that occur several times, by their name under `$defs`. */
  readonly definitions?: Record<string, GenericSchema>;
  /** Describes a YAML file for editors: draft 7, with the spellings that only YAML has. Otherwise it is 2020-12. */
  readonly isYaml?: boolean;
}

/** Returns the JSON Schema of the input of a schema, without `$schema`. */
export function jsonSchemaOf(schema: GenericSchema, options: Options = {}): JsonSchema {
  const { definitions = {}, isYaml = false } = options;
  const { $schema: _, ...converted } = toJsonSchema(schema, {
    definitions,
    target: isYaml ? "draft-07" : "draft-2020-12",
    // Conversions and checks by functions have no keywords.
    overrideAction: ({ jsonSchema }) => jsonSchema,
    overrideSchema: ({ valibotSchema }) => (valibotSchema.type === "custom" ? {} : undefined),
  });
  return finish(JSON.parse(JSON.stringify(converted)), isYaml);
}

const MAPS = ["properties", "$defs"];
const LISTS = ["anyOf", "oneOf", "allOf"];
const SINGLES = ["items", "additionalProperties", "propertyNames"];

/** Turns the notes of tidegate-schema into keywords, here and in all inner schemas. */
function finish(schema: JsonSchema, isYaml: boolean): JsonSchema {
  const { asWritten, isPort, reloads, otherwise, variable, ...own } = schema;
  for (const [key, value] of Object.entries(own)) {
    if (typeof value !== "object" || value === null) continue;
    const inner = (one: unknown) => finish(one as JsonSchema, isYaml);
    if (SINGLES.includes(key)) own[key] = inner(value);
    if (LISTS.includes(key)) own[key] = (value as unknown[]).map(inner);
    if (MAPS.includes(key))
      own[key] = Object.fromEntries(Object.entries(value).map(([name, one]) => [name, inner(one)]));
  }
  if ((own.required as unknown[] | undefined)?.length === 0) delete own.required;
  if (own.description !== undefined) own.description = describe(schema);
  return isYaml ? { ...own, ...yamlSpellings(own, asWritten === true) } : own;
}

/** Returns sentences without links, which lead nowhere outside the documentation. */
function describe({ description = "", otherwise }: Notes): string {
  const text = description.replace(/\[(.+?)\]\(\S+?\)/g, "$1");
  const sentences = [
    text.charAt(0).toUpperCase() + text.slice(1),
    otherwise && `Default: ${otherwise}`,
  ];
  return sentences.filter(Boolean).join(". ");
}

function yamlSpellings(schema: JsonSchema, asWritten: boolean): JsonSchema {
  const { type } = schema;
  if (asWritten && !schema.enum) {
    // Editors suggest true and false for every value that may be a boolean.
    const mayBeBoolean = new RegExp(String(schema.pattern ?? "")).test("true");
    return { type: mayBeBoolean ? ["string", "number", "boolean"] : ["string", "number"] };
  }
  if (type === "integer") return { type: [type, "string"], pattern: GROUPED.source };
  // A key without a value is an empty map or list.
  const mayBeEmpty =
    (type === "object" && !schema.required) || (type === "array" && !schema.minItems);
  return mayBeEmpty ? { type: [type, "null"] } : {};
}

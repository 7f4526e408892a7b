// Converts a schema of valibot, or of tidegate-schema, to JSON Schema.

import { toJsonSchema } from "@valibot/to-json-schema";
import { GROUPED_DIGITS, type Notes } from "tidegate-schema";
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
  const converted = toJsonSchema(schema, {
    definitions,
    target: isYaml ? "draft-07" : "draft-2020-12",
    // JSON Schema cannot express a step that is a function. Leave those out, where the converter would throw.
    overrideAction: ({ jsonSchema }) => jsonSchema,
    overrideSchema: ({ valibotSchema }) => (valibotSchema.type === "custom" ? {} : undefined),
  });

  // The round trip drops whatever JSON cannot hold, such as undefined values.
  const plain: JsonSchema = JSON.parse(JSON.stringify({ ...converted, $schema: undefined }));
  return standardize(plain, isYaml);
}

/** The converter copies the notes that tidegate-schema keeps about a setting. These are no keywords of JSON Schema. */
const NOTES = ["asWritten", "isPort", "reloads", "otherwise", "variable"];

/**
 * Leaves only standard keywords in a schema and all its subschemas. Notes are dropped or join the description, an empty
 * `required` is dropped, and for YAML the types are widened to the other spellings of a value.
 */
function standardize(schema: JsonSchema, isYaml: boolean): JsonSchema {
  const result: JsonSchema = {};
  for (const [keyword, value] of Object.entries(schema)) {
    const requiresNothing = keyword === "required" && Array.isArray(value) && value.length === 0;
    if (NOTES.includes(keyword) || requiresNothing) continue;
    result[keyword] = mapSubschemas(keyword, value, (inner) => standardize(inner, isYaml));
  }

  if (schema.description !== undefined) result.description = describe(schema);
  if (!isYaml) return result;

  // A setting with the note `asWritten` is text, even if YAML would read it as a number or a boolean.
  const isFreeText = schema.asWritten === true && !schema.enum;
  return { ...result, ...(isFreeText ? yamlTextKeywords(result) : yamlValueKeywords(result)) };
}

/** Returns the value of a keyword, with `change` applied to each schema in it. */
function mapSubschemas(
  keyword: string,
  value: unknown,
  change: (schema: JsonSchema) => JsonSchema,
): unknown {
  if (typeof value !== "object" || value === null) return value;

  switch (keyword) {
    case "items":
    case "additionalProperties":
    case "propertyNames":
      return change({ ...value });
    case "anyOf":
    case "oneOf":
    case "allOf":
      return Object.values(value).map(change);
    case "properties":
    case "$defs":
      return Object.fromEntries(
        Object.entries(value).map(([name, inner]) => [name, change(inner)]),
      );
    default:
      return value;
  }
}

/** Returns sentences without links, which lead nowhere outside the documentation. */
function describe({ description = "", otherwise }: Notes): string {
  const text = description.replace(/\[(?<label>[^[\]]+)\]\(\S+?\)/g, "$<label>");
  const sentences: string[] = [];
  if (text) sentences.push(text.charAt(0).toUpperCase() + text.slice(1));
  if (otherwise) sentences.push(`Default: ${otherwise}`);
  return sentences.join(". ");
}

function yamlTextKeywords({ pattern = "" }: JsonSchema): JsonSchema {
  // Editors suggest true and false for every value that may be a boolean, so allow booleans only where the text
  // "true" would be valid.
  const mayBeBoolean = new RegExp(String(pattern)).test("true");
  return { type: mayBeBoolean ? ["string", "number", "boolean"] : ["string", "number"] };
}

function yamlValueKeywords({ type, required, minItems }: JsonSchema): JsonSchema {
  // YAML reads an integer with grouped digits as a string.
  if (type === "integer") return { type: [type, "string"], pattern: GROUPED_DIGITS.source };

  // A key without a value is an empty map or list.
  const mayBeEmpty = (type === "object" && !required) || (type === "array" && !minItems);
  return mayBeEmpty ? { type: [type, "null"] } : {};
}

// The parts that both OpenAPI documents of the service share: named schemas, responses for problems, and security.

import { limit } from "tidegate-schema";
import type { GenericSchema } from "valibot";
import { PROBLEM_TYPE, PROBLEMS, problemDetails } from "../../packages/server/src/base/problem.ts";
import { jsonSchemaOf } from "./json-schema.ts";

/** The converter refers to the definitions of a schema with the first prefix. OpenAPI needs the second. */
const DEFINITIONS_PREFIX = "#/$defs/";
const COMPONENTS_PREFIX = "#/components/schemas/";

const referToSchema = (title: string) => ({ $ref: COMPONENTS_PREFIX + title });

export type Json = Record<string, unknown>;

export const LICENSE = { name: "Apache-2.0", identifier: "Apache-2.0" };

export const SECURITY_SCHEMES = {
  token: {
    type: "http",
    scheme: "bearer",
    description:
      "The token of a caller in `access.callers`. Not needed if the service allows anonymous calls",
  },
  clientCertificate: {
    type: "mutualTLS",
    description: "A certificate that the authority in `tls.clientCa` has signed",
  },
};

export const json = (schema: Json, example?: unknown) => ({
  "application/json": { schema, example },
});

/** Returns the shared responses for problems with these statuses, by the names that referToProblems() uses. */
export function problemResponses(statuses: readonly number[], components: Components): Json {
  const content = { [PROBLEM_TYPE]: { schema: components.add(problemDetails) } };
  const problems = Object.values(PROBLEMS).filter(({ status }) => statuses.includes(status));

  const responses: Json = {};
  for (const [status, group] of Map.groupBy(problems, (problem) => problem.status)) {
    const description = group.map(({ title }) => `${title}.`).join(" ");
    responses[`Problem${status}`] = { description, content };
  }
  return responses;
}

export function referToProblems(statuses: readonly number[]): Json {
  return Object.fromEntries(
    statuses.map((status) => [status, { $ref: `#/components/responses/Problem${status}` }]),
  );
}

/** A caller may have a token or a certificate. The empty entry stands for an anonymous one. */
export function securityOf(permission: string | undefined): Json[] {
  const roles = permission === undefined ? [] : [permission];
  return [{ token: roles }, { clientCertificate: roles }, {}];
}

/** Collects the schemas that have a title, so that a document has each only once. */
export class Components {
  readonly schemas: Record<string, Json> = {};

  /** Collects the titled schemas within a schema, and returns it as JSON Schema that refers to them. */
  add(schema: GenericSchema): Json {
    const { $defs, ...converted } = jsonSchemaOf(schema, { definitions: { Limit: limit } });
    // The converter returns the definition of Limit even for a schema that has no limit.
    const usesDefinitions = JSON.stringify(converted).includes(DEFINITIONS_PREFIX);
    if (usesDefinitions) Object.assign(this.schemas, $defs);
    return this.#collectObject(converted);
  }

  /** Returns a query parameter for each property of a schema. */
  parametersOf(query: GenericSchema | undefined): Json[] {
    const { properties = {}, required = [] } = (query ? jsonSchemaOf(query) : {}) as {
      properties?: Record<string, Json>;
      required?: string[];
    };
    return Object.entries(properties).map(([name, { description, ...schema }]) => {
      // A cost may be an object, so a query has it as JSON. Its schema is collected from the bodies of requests.
      if (schema.title === "Cost") {
        return { name, in: "query", content: json(referToSchema("Cost")) };
      }
      return { name, in: "query", required: required.includes(name), description, schema };
    });
  }

  /** Copies a JSON value, with a reference in the place of each titled schema. */
  #collect(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((item) => this.#collect(item));
    if (typeof value === "string") return value.replace(DEFINITIONS_PREFIX, COMPONENTS_PREFIX);
    return typeof value === "object" && value !== null ? this.#collectObject(value) : value;
  }

  /** Moves an object with a title to `schemas`, and returns a reference to it. Any other is only copied. */
  #collectObject(source: object): Json {
    const schema: Json = {};
    for (const [key, value] of Object.entries(source)) schema[key] = this.#collect(value);

    const { title } = schema;
    if (typeof title !== "string") return schema;

    const earlier = this.schemas[title];
    if (earlier && JSON.stringify(earlier) !== JSON.stringify(schema)) {
      throw new Error(`two different schemas have the title ${title}`);
    }
    this.schemas[title] = schema;
    return referToSchema(title);
  }
}

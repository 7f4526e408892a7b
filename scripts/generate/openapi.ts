// Writes the two OpenAPI documents from the routes of the service: one for the HTTP port, and one for the admin API.

import { limit } from "tidegate-schema";
import type { GenericSchema } from "valibot";
import { PROBLEM_TYPE, PROBLEMS, problemDetails } from "../../packages/server/src/base/problem.ts";
import {
  ADMIN_ROUTES,
  type AdminRoute,
} from "../../packages/server/src/frontends/admin/admin-routes.ts";
import { readiness } from "../../packages/server/src/node/resources.ts";
import { jsonSchemaOf } from "./json-schema.ts";
import { type RouteExample, recordExamples } from "./openapi-examples.ts";

type Json = Record<string, unknown>;

const LICENSE = { name: "Apache-2.0", identifier: "Apache-2.0" };

const SECURITY_SCHEMES = {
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

const DRAFT = "draft-ietf-httpapi-ratelimit-headers-11";
const HEADERS = {
  RateLimit: {
    description: `Remaining units of the limit that decided (${DRAFT})`,
    schema: { type: "string" },
    example: '"api";r=99;t=1',
  },
  "RateLimit-Policy": {
    description: `All limits of the policy (${DRAFT})`,
    schema: { type: "string" },
    example: '"api";q=100;w=10',
  },
  "Retry-After": {
    description:
      "On a denial, if a wait helps: seconds until the same request is allowed, at most 20 days. If no wait of up to " +
      "20 days helps, the response also has `X-Should-Retry: false`",
    schema: { type: "integer", minimum: 1 },
  },
};

/** The statuses of the problems that an operation may report, by the kind of operation. */
const HTTP_PROBLEMS = {
  always: [400, 401, 408, 431, 500, 503],
  withPermission: [403, 404],
  withBody: [413, 415],
};
const ADMIN_PROBLEMS = {
  always: [400, 401, 403, 404, 500, 503],
  withBody: [409, 413, 415],
};

/** Returns the document of the HTTP port. */
export async function httpDocument(): Promise<Json> {
  const components = new Components();
  const paths: Json = {};
  for (const example of await recordExamples()) {
    const method = example.route.query ? "get" : "post";
    paths[`/v1/${example.name}`] = { [method]: limiterOperation(example, components) };
  }
  Object.assign(paths, servicePaths(components));
  const responses = problemResponses(Object.values(HTTP_PROBLEMS).flat(), components);

  return {
    openapi: "3.1.1",
    info: {
      title: "Tidegate",
      version: "1",
      summary: "Rate-limit decisions over HTTP",
      license: LICENSE,
    },
    servers: [{ url: "/" }],
    tags: [
      { name: "decisions", description: "Rate-limit decisions" },
      { name: "holding", description: "Reservations, refunds, resets and blocks" },
      { name: "service", description: "The service itself" },
    ],
    paths,
    components: {
      schemas: components.schemas,
      responses,
      headers: HEADERS,
      securitySchemes: SECURITY_SCHEMES,
    },
  };
}

function limiterOperation(example: RouteExample, components: Components): Json {
  const { summary, description, permission, query, body, response } = example.route;
  const input = query
    ? { parameters: components.parametersOf(query) }
    : { requestBody: { required: true, content: json(components.add(body), example.request) } };

  const headers = Object.keys(HEADERS).map((name) => [
    name,
    { $ref: `#/components/headers/${name}` },
  ]);
  const success = {
    description: "The result",
    headers: example.hasHeaders ? Object.fromEntries(headers) : undefined,
    content: {
      "application/json": { schema: components.add(response), examples: example.responses },
    },
  };

  const problems = [...HTTP_PROBLEMS.always];
  if (permission !== undefined) problems.push(...HTTP_PROBLEMS.withPermission);
  if (!query) problems.push(...HTTP_PROBLEMS.withBody);

  return {
    operationId: example.name.replace(/-(.)/, (_, letter: string) => letter.toUpperCase()),
    tags: [permission === "check" || permission === undefined ? "decisions" : "holding"],
    summary,
    description,
    ...input,
    security: securityOf(permission),
    responses: { 200: success, ...referToProblems(problems) },
  };
}

/** Returns the paths that describe the service itself, which need no credentials. */
function servicePaths(components: Components): Json {
  const ok = (schema: Json) => ({ description: "OK", content: json(schema) });
  const get = (operationId: string, summary: string, responses: Json) => ({
    get: { operationId, tags: ["service"], summary, security: [], responses },
  });
  const state = components.add(readiness);

  return {
    "/openapi.json": get("openapi", "This document", { 200: ok({ type: "object" }) }),
    "/healthz": get("alive", "Whether the process is alive", {
      200: ok({ type: "object", properties: { alive: { const: true } } }),
    }),
    "/readyz": get(
      "ready",
      "Whether this node is ready for requests: it has started, has received the counts of its gossip peers, and is " +
        "not stopping. It stays ready during a store outage, because onStoreFailure answers then",
      {
        200: ok(state),
        503: { description: "The node is not ready, with the reason", content: json(state) },
      },
    ),
  };
}

/** Returns the document of the admin API. */
export function adminDocument(): Json {
  const components = new Components();
  const paths: Json = {};
  for (const [path, routes] of Object.entries(ADMIN_ROUTES)) {
    paths[path] = adminOperations(path, routes, components);
  }
  const responses = problemResponses(Object.values(ADMIN_PROBLEMS).flat(), components);

  return {
    openapi: "3.1.1",
    info: {
      title: "Tidegate admin API",
      version: "1",
      summary: "See and change the limits of a running service",
      license: LICENSE,
    },
    servers: [{ url: "/admin/v1" }],
    security: securityOf("admin"),
    paths,
    components: { schemas: components.schemas, responses, securitySchemes: SECURITY_SCHEMES },
  };
}

/** Returns the operations of one path, by method. */
function adminOperations(
  path: string,
  routes: Readonly<Record<string, AdminRoute>>,
  components: Components,
): Json {
  const pathParameters = Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => {
    return { name, in: "path", required: true, schema: { type: "string" } };
  });

  const operations: Json = {};
  for (const [method, route] of Object.entries(routes)) {
    const { name, summary, query, body, response, fileType } = route;
    const content: Json = json(components.add(response));
    if (fileType !== undefined) content[fileType] = { schema: { type: "string" } };

    const problems = [...ADMIN_PROBLEMS.always];
    if (body) problems.push(...ADMIN_PROBLEMS.withBody);

    operations[method.toLowerCase()] = {
      operationId: name,
      summary,
      security: method === "GET" ? securityOf("read") : undefined,
      parameters: [...pathParameters, ...components.parametersOf(query)],
      requestBody: body ? { required: true, content: json(components.add(body)) } : undefined,
      responses: { 200: { description: "OK", content }, ...referToProblems(problems) },
    };
  }
  return operations;
}

const json = (schema: Json, example?: unknown) => ({ "application/json": { schema, example } });

/** Returns the shared responses for problems with these statuses, by the names that referToProblems() uses. */
function problemResponses(statuses: readonly number[], components: Components): Json {
  const content = { [PROBLEM_TYPE]: { schema: components.add(problemDetails) } };
  const problems = Object.values(PROBLEMS).filter(({ status }) => statuses.includes(status));

  const responses: Json = {};
  for (const [status, group] of Map.groupBy(problems, (problem) => problem.status)) {
    const description = group.map(({ title }) => `${title}.`).join(" ");
    responses[`Problem${status}`] = { description, content };
  }
  return responses;
}

function referToProblems(statuses: readonly number[]): Json {
  return Object.fromEntries(
    statuses.map((status) => [status, { $ref: `#/components/responses/Problem${status}` }]),
  );
}

function securityOf(permission: string | undefined): Json[] {
  const roles = permission === undefined ? [] : [permission];
  return [{ token: roles }, { clientCertificate: roles }, {}];
}

/** Collects the schemas that have a title, so that a document has each only once. */
class Components {
  readonly schemas: Record<string, Json> = {};

  /** Collects the titled schemas within a schema, and returns it as JSON Schema that refers to them. */
  add(schema: GenericSchema): Json {
    const { $defs, ...converted } = jsonSchemaOf(schema, { definitions: { Limit: limit } });
    const usesDefinitions = JSON.stringify(converted).includes("#/$defs/");
    if (usesDefinitions) Object.assign(this.schemas, $defs);
    return this.#collectObject(converted);
  }

  parametersOf(query: GenericSchema | undefined): Json[] {
    const { properties = {}, required = [] } = (query ? jsonSchemaOf(query) : {}) as {
      properties?: Record<string, Json>;
      required?: string[];
    };
    return Object.entries(properties).map(([name, { description, ...schema }]) => {
      // A cost may be an object, so a query has it as JSON.
      if (schema.title === "Cost")
        return { name, in: "query", content: json({ $ref: "#/components/schemas/Cost" }) };
      return { name, in: "query", required: required.includes(name), description, schema };
    });
  }

  #collect(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((item) => this.#collect(item));
    if (typeof value === "string") return value.replace("#/$defs/", "#/components/schemas/");
    return typeof value === "object" && value !== null ? this.#collectObject(value) : value;
  }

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
    return { $ref: `#/components/schemas/${title}` };
  }
}

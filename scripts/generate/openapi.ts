// Writes the OpenAPI document of the service's HTTP port from its routes.

import { readiness } from "../../packages/server/src/node/reports/status-resources.ts";
import {
  Components,
  type Json,
  json,
  LICENSE,
  problemResponses,
  referToProblems,
  SECURITY_SCHEMES,
  securityOf,
} from "./openapi-components.ts";
import { type RouteExample, recordExamples } from "./openapi-examples.ts";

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

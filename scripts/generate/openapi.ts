// Writes the two OpenAPI documents from the routes of the service. The examples of responses are real ones.

import { createLimiter, manualClock, memoryStore, tokenBucket } from "tidegate";
import { limit } from "tidegate-schema";
import type { GenericSchema } from "valibot";
import { createCaller, PERMISSIONS } from "../../packages/server/src/access/caller.ts";
import { PROBLEM_TYPE, PROBLEMS, problemDetails } from "../../packages/server/src/base/problem.ts";
import { ADMIN_ROUTES } from "../../packages/server/src/frontends/admin/admin-routes.ts";
import type { FrontendContext } from "../../packages/server/src/frontends/frontend.ts";
import type { LimiterRoute } from "../../packages/server/src/frontends/http/limiter-routes.ts";
import { V1_ROUTES } from "../../packages/server/src/frontends/http/routes.ts";
import { readiness } from "../../packages/server/src/node/resources.ts";
import { jsonSchemaOf } from "./json-schema.ts";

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

const API = { policy: "api", key: "user:42" };
const HELD = { id: "call-7", requests: [{ ...API, cost: 20 }] };

/** The example of a route that has none here is a check. They run in the order of the routes. */
const EXAMPLES: Readonly<Record<string, Json>> = {
  "check-each": { requests: [API] },
  reserve: { ...API, cost: 20, id: "call-7", ttl: "30s" },
  settle: { ...HELD, used: 12 },
  extend: { ...HELD, id: "call-6" },
  block: { policy: "api", key: "user:9", duration: "4s" },
  batch: { calls: [{ method: "check", body: API }] },
};

/** Converts schemas, and collects those with a title as the components of a document. */
class Components {
  readonly schemas: Record<string, Json> = {};

  of(schema: GenericSchema): Json {
    const { $defs, ...own } = jsonSchemaOf(schema, { definitions: { Limit: limit } });
    if (JSON.stringify(own).includes("#/$defs/")) Object.assign(this.schemas, $defs);
    return this.#refer(own) as Json;
  }

  parametersOf(query: GenericSchema | undefined): Json[] {
    const { properties = {}, required = [] } = (query ? jsonSchemaOf(query) : {}) as {
      properties?: Record<string, Json>;
      required?: string[];
    };
    return Object.entries(properties).map(([name, { description, ...schema }]) => {
      if (schema.title === "Cost")
        return { name, in: "query", content: json({ $ref: "#/components/schemas/Cost" }) };
      return { name, in: "query", required: required.includes(name), description, schema };
    });
  }

  #refer(part: unknown): unknown {
    if (Array.isArray(part)) return part.map((one) => this.#refer(one));
    if (typeof part === "string") return part.replace("#/$defs/", "#/components/schemas/");
    if (typeof part !== "object" || part === null) return part;
    const entries = Object.entries(part);
    const schema = Object.fromEntries(entries.map(([name, value]) => [name, this.#refer(value)]));
    const { title } = schema;
    if (typeof title !== "string") return schema;
    if (JSON.stringify(this.schemas[title] ?? schema) !== JSON.stringify(schema))
      throw new Error(`two different schemas have the title ${title}`);
    this.schemas[title] = schema;
    return { $ref: `#/components/schemas/${title}` };
  }
}

const json = (schema: Json, example?: unknown) => ({ "application/json": { schema, example } });

/** Returns a response for each status of a problem, by its name. */
function problemResponses(components: Components): Record<string, Json> {
  const byStatus = Map.groupBy(Object.values(PROBLEMS), ({ status }) => status);
  const content = { [PROBLEM_TYPE]: { schema: components.of(problemDetails) } };
  return Object.fromEntries(
    Array.from(byStatus, ([status, all]) => {
      const description = all.map(({ title }) => `${title}.`).join(" ");
      return [`Problem${status}`, { description, content }];
    }),
  );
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

async function createExampleContext(): Promise<FrontendContext> {
  const limits = [tokenBucket({ capacity: 100, refill: "10/s" })];
  const policies = { api: { limits }, org: { limits } };
  const limiter = createLimiter({ policies, store: memoryStore({ clock: manualClock() }) });
  await limiter.reserve(HELD.requests, { id: "call-6" });
  const node = {
    control: { policies: { inForce: { policies } } },
    denialId: () => "urn:tidegate:denial:tgd_1",
  };
  return { limiter, node, access: { require() {} } } as unknown as FrontendContext;
}

async function operationOf(
  name: string,
  route: LimiterRoute,
  context: FrontendContext,
  components: Components,
): Promise<Json> {
  const { summary, description, permission, query } = route;
  const example = EXAMPLES[name] ?? API;
  const ask = (fields: Json) => {
    const input = query ? String(new URLSearchParams(fields as never)) : fields;
    return route.answer(input, createCaller("example", [{ permissions: PERMISSIONS }]), context);
  };
  const answer = await ask(example);
  const examples: Json = { usual: { value: JSON.parse(answer.body) } };
  if (name === "check") {
    await ask({ ...example, key: "user:7", cost: 100 });
    const requests = [API, { policy: "org", key: "org:7" }];
    examples.list = { value: JSON.parse((await ask({ requests })).body) };
    examples.denied = { value: JSON.parse((await ask({ ...example, key: "user:7" })).body) };
  }
  const headers = Object.keys(HEADERS).map((one) => [one, { $ref: `#/components/headers/${one}` }]);
  const operation = {
    operationId: name.replace(/-(.)/, (_, letter: string) => letter.toUpperCase()),
    tags: [permission === "check" || permission === undefined ? "decisions" : "holding"],
    summary,
    description,
    ...(query
      ? { parameters: components.parametersOf(query) }
      : { requestBody: { required: true, content: json(components.of(route.body), example) } }),
    security: securityOf(permission),
    responses: {
      200: {
        description: "The result",
        headers: answer.headers && Object.fromEntries(headers),
        content: { "application/json": { schema: components.of(route.response), examples } },
      },
      ...referToProblems([400, 401, 408, 431, 500, 503]),
      ...referToProblems(permission === undefined ? [] : [403, 404]),
      ...referToProblems(query ? [] : [413, 415]),
    },
  };
  return { [query ? "get" : "post"]: operation };
}

/** Returns the document of the HTTP port. */
export async function httpDocument(): Promise<Json> {
  const components = new Components();
  const context = await createExampleContext();
  const paths: Json = {};
  for (const [name, route] of Object.entries(V1_ROUTES))
    paths[`/v1/${name}`] = await operationOf(name, route, context, components);
  const probe = (operationId: string, summary: string, schema: Json, others?: Json) => {
    const responses = { 200: { description: "OK", content: json(schema) }, ...others };
    return { get: { operationId, tags: ["service"], summary, security: [], responses } };
  };
  const state = components.of(readiness);
  paths["/openapi.json"] = probe("openapi", "This document", { type: "object" });
  paths["/healthz"] = probe("alive", "Whether the process is alive", {
    type: "object",
    properties: { alive: { const: true } },
  });
  paths["/readyz"] = probe(
    "ready",
    "Whether this node is ready for requests: it has started, has received the counts of its gossip peers, and is " +
      "not stopping. It stays ready during a store outage, because onStoreFailure answers then",
    state,
    { 503: { description: "The node is not ready, with the reason", content: json(state) } },
  );
  const { Problem405: _, Problem409: __, ...responses } = problemResponses(components);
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

/** Returns the document of the admin API. */
export function adminDocument(): Json {
  const components = new Components();
  const paths = Object.entries(ADMIN_ROUTES).map(([path, methods]) => {
    const inPath = Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => {
      return { name, in: "path", required: true, schema: { type: "string" } };
    });
    const operations = Object.entries(methods).map(([method, route]) => {
      const { name, summary, query, body, response, fileType } = route;
      const parameters = [...inPath, ...components.parametersOf(query)];
      const content: Json = json(components.of(response));
      if (fileType !== undefined) content[fileType] = { schema: { type: "string" } };
      const operation = {
        operationId: name,
        summary,
        security: method === "GET" ? securityOf("read") : undefined,
        parameters,
        requestBody: body && { required: true, content: json(components.of(body)) },
        responses: {
          200: { description: "OK", content },
          ...referToProblems([400, 401, 403, 404, 500, 503]),
          ...referToProblems(body ? [409, 413, 415] : []),
        },
      };
      return [method.toLowerCase(), operation];
    });
    return [path, Object.fromEntries(operations)];
  });
  const {
    Problem405: _,
    Problem408: __,
    Problem431: ___,
    ...responses
  } = problemResponses(components);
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
    paths: Object.fromEntries(paths),
    components: { schemas: components.schemas, responses, securitySchemes: SECURITY_SCHEMES },
  };
}

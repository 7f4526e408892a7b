// Writes the OpenAPI document of the admin API from its routes.

import {
  ADMIN_ROUTES,
  type AdminRoute,
} from "../../packages/server/src/frontends/admin/admin-routes.ts";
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

/** The statuses of the problems that an operation may report, by the kind of operation. */
const ADMIN_PROBLEMS = {
  always: [400, 401, 403, 404, 500, 503],
  withBody: [409, 413, 415],
};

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
      security: method === "GET" || route.onlyReads ? securityOf("read") : undefined,
      parameters: [...pathParameters, ...components.parametersOf(query)],
      requestBody: body ? { required: true, content: json(components.add(body)) } : undefined,
      responses: { 200: { description: "OK", content }, ...referToProblems(problems) },
    };
  }
  return operations;
}

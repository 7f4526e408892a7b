// The admin API over HTTP: identifies the caller, finds the route, and writes the response.

import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { TidegateError } from "tidegate";
import { withoutOverlap } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import { NO_STORE, sendBody } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import { type HttpHandler, pathOf, queryOf, wrongMethod } from "../../net/http/router.ts";
import { collectStatus } from "../../node/reports/status.ts";
import type { FrontendContext } from "../frontend.ts";
import { ADMIN_ROUTES } from "./admin-routes.ts";

const OPENAPI = new URL("../../../admin-openapi.json", import.meta.url);
const HEADERS = { ...NO_STORE, "X-Content-Type-Options": "nosniff" };

const PATTERNS = Object.entries(ADMIN_ROUTES).map(([path, methods]) => {
  return { pattern: new RegExp(`^/admin/v1${path.replace(/\{\w+\}/, "([^/]+)")}$`), methods };
});

/** Returns the handler of all requests under /admin/. */
export function createAdminApi({ node, access }: FrontendContext): HttpHandler {
  const status = withoutOverlap(() => collectStatus(node));
  async function answer(request: IncomingMessage, response: ServerResponse) {
    const caller = access.admin(request);
    const path = pathOf(request);
    const query = queryOf(request);
    if (path === "/admin/v1/openapi.json") return [await readFile(OPENAPI, "utf8")] as const;
    const route = PATTERNS.find(({ pattern }) => pattern.test(path));
    if (route === undefined) {
      throw new ProblemError("not-found", "Unknown path; /admin/v1/openapi.json lists all paths.");
    }
    const handler = route.methods[request.method!];
    if (handler === undefined) throw wrongMethod(Object.keys(route.methods), response);
    const body =
      request.method === "GET" ? undefined : await receiveJson(request, handler.maxBytes);
    const result = await handler.answer({
      node,
      caller,
      permission: request.method === "GET" ? "read" : "admin",
      query,
      body,
      status,
      name: route.pattern.exec(path)![1] ?? "",
    });
    return Buffer.isBuffer(result)
      ? ([result, { "Content-Type": `${handler.fileType}; charset=utf-8` }] as const)
      : ([JSON.stringify(result)] as const);
  }
  return async (request, response) => {
    const [body, headers] = await answer(request, response).catch((error: unknown) => {
      // Here, options come from the caller.
      if (!(error instanceof TidegateError) || error.code !== "INVALID_OPTION") throw error;
      throw new ProblemError("invalid-request", error.message, error.field);
    });
    sendBody(response, node.readiness, 200, body, { ...HEADERS, ...headers });
  };
}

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
import { sendInSlices, withLongSilence } from "./long-answers.ts";

const OPENAPI = new URL("../../../admin-openapi.json", import.meta.url);
const HEADERS = { ...NO_STORE, "X-Content-Type-Options": "nosniff" };

/** A path has at most one parameter, such as {policy}. */
const ROUTE_PATTERNS = Object.entries(ADMIN_ROUTES).map(([path, methods]) => {
  const pattern = new RegExp(`^/admin/v1${path.replace(/\{\w+\}/, "(?<parameter>[^/]+)")}$`);
  return { pattern, methods };
});

interface Content {
  readonly body: string | Buffer;
  readonly isLarge?: true;
  /** Set if the body is not JSON. */
  readonly headers?: { readonly "Content-Type": string };
}

/** Returns the handler of all requests under /admin/. */
export function createAdminApi({ node, access }: FrontendContext): HttpHandler {
  const status = withoutOverlap(() => collectStatus(node));

  async function produceContent(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<Content> {
    const caller = access.admin(request);
    const path = pathOf(request);
    const query = queryOf(request);
    if (path === "/admin/v1/openapi.json") return { body: await readFile(OPENAPI, "utf8") };

    const { methods, pathParameter } = matchPath(path);
    const route = methods[request.method ?? ""];
    if (route === undefined) throw wrongMethod(Object.keys(methods), response);

    const isGet = request.method === "GET";
    const body = isGet ? undefined : await receiveJson(request, route.maxBytes);
    const permission = isGet || route.onlyReads ? "read" : "admin";
    const call = { node, caller, permission, pathParameter, query, body, status } as const;
    const result = await withLongSilence(request.socket, async () => route.answer(call));
    if (route.scansStore) return { body: JSON.stringify(result), isLarge: true };
    if (!Buffer.isBuffer(result)) return { body: JSON.stringify(result) };
    if (route.fileType === undefined) return { body: result };
    return { body: result, headers: { "Content-Type": `${route.fileType}; charset=utf-8` } };
  }

  return async (request, response) => {
    const content = await produceContent(request, response).catch(blameCallerForOptions);
    const { body, headers, isLarge } = content;
    if (isLarge) return sendInSlices(response, Buffer.from(body), HEADERS);
    sendBody(response, node.readiness, 200, body, { ...HEADERS, ...headers });
  };
}

function matchPath(path: string) {
  for (const { pattern, methods } of ROUTE_PATTERNS) {
    const match = pattern.exec(path);
    if (match) return { methods, pathParameter: match.groups?.parameter ?? "" };
  }
  throw new ProblemError("not-found", "Unknown path; /admin/v1/openapi.json lists all paths.");
}

/** Elsewhere, an invalid option is a fault of the service. In this API, options come from the caller. */
function blameCallerForOptions(error: unknown): never {
  if (!(error instanceof TidegateError) || error.code !== "INVALID_OPTION") throw error;
  throw new ProblemError("invalid-request", error.message, error.field);
}

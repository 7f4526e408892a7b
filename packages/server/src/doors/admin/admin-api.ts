// The admin API over HTTP: identifies the caller, finds the route, and writes the response.

import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { TidegateError } from "tidegate";
import { ProblemError, problemOf } from "../../base/problem.ts";
import { withoutOverlap } from "../../base/without-overlap.ts";
import { sendJson, sendProblem } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import { collectStatus } from "../../node/insight/status.ts";
import type { DoorContext } from "../door.ts";
import { ADMIN_ROUTES } from "./admin-routes.ts";

const OPENAPI = new URL("../../../admin-openapi.json", import.meta.url);
const HEADERS = { "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff" };
const YAML = { ...HEADERS, "Content-Type": "application/yaml; charset=utf-8" };

const PATTERNS = Object.entries(ADMIN_ROUTES).map(([path, methods]) => {
  return { pattern: new RegExp(`^/admin/v1${path.replace(/\{\w+\}/, "([^/]+)")}$`), methods };
});

/** Returns the handler of all requests under /admin/. It never rejects. */
export function createAdminApi({ node, access, unexpected }: DoorContext) {
  const status = withoutOverlap(() => collectStatus(node));
  async function answer(request: IncomingMessage, response: ServerResponse) {
    const caller = access.admin(request);
    const [path = "", query = ""] = request.url!.split(/\?(.*)/s);
    if (path === "/admin/v1/openapi.json")
      return JSON.parse(await readFile(OPENAPI, "utf8")) as object;
    const route = PATTERNS.find(({ pattern }) => pattern.test(path));
    if (route === undefined) {
      throw new ProblemError("not-found", "Unknown path; /admin/v1/openapi.json lists all paths.");
    }
    const handler = route.methods[request.method!];
    if (handler === undefined) {
      const allow = Object.keys(route.methods).join(", ");
      response.setHeader("Allow", allow);
      throw new ProblemError(
        "method-not-allowed",
        `This path supports ${allow}, not ${request.method}.`,
      );
    }
    const body = request.method === "GET" ? undefined : await receiveJson(request);
    return handler.answer({
      node,
      caller,
      query,
      body,
      status,
      name: route.pattern.exec(path)![1] ?? "",
    });
  }
  return async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    try {
      const result = await answer(request, response);
      if (typeof result === "string") sendJson(response, node.readiness, 200, result, YAML);
      else sendJson(response, node.readiness, 200, JSON.stringify(result), HEADERS);
    } catch (error) {
      const problem =
        error instanceof TidegateError && error.code === "INVALID_OPTION"
          ? new ProblemError("invalid-request", error.message, error.field)
          : problemOf(error, unexpected);
      sendProblem(response, node.readiness, problem, HEADERS);
    }
  };
}

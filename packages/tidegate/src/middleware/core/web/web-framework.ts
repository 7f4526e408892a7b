// Reads and writes the standard Request and Response, for "tidegate/fetch", "tidegate/next" and "tidegate/hono".

import type { Decision } from "../../../decisions/decision.ts";
import { HEADER_OPTIONS } from "../options/options.ts";
import { denialAnswer } from "../response/denial-page.ts";
import { isForSharedCaches } from "../response/shared-caches.ts";
import type { WebExchange } from "./web-exchange.ts";

/** The part of a `Framework` that these entry points share. A response exists only later, so they pass an exchange. */
export const WEB = {
  extraOptions: [...HEADER_OPTIONS, "trustProxy", "ip"],
  exchange: (_request: unknown, exchange: WebExchange) => exchange.listenForDisconnect(),
};

/** Returns a string that is equal for identical requests. Undefined for a mocked request, which has no Host header. */
export function fingerprintOf({ method, url, headers }: Request): string | undefined {
  return headers.has("host") ? [method, url, ...headers].join("\n") : undefined;
}

/** Creates the default answer to a denied request. */
export function denialResponse(request: Request, decision: Decision): Response {
  const { status, headers, body } = denialAnswer(decision, request.headers.get("accept"));
  return new Response(body, { status, headers: { ...headers } });
}

/**
 * Returns the response with these header fields: the same object if possible, and else a copy. A response for shared
 * caches gets none, unless they are those of a denial, which forbid caching.
 */
export function withHeaders(response: Response, headers: Record<string, string>): Response {
  const isDenial = "Cache-Control" in headers;
  if (!isDenial && isForSharedCaches((name) => response.headers.get(name))) return response;

  try {
    setHeaders(response, headers);
    return response;
  } catch {
    // The headers are immutable, as in a result of fetch() or Response.redirect(). Only this error reveals that.
    // An upgrade to WebSocket (status 101) and Response.error() (status 0) cannot be copied either.
    if (response.status < 200) return response;

    const copy = new Response(response.body, response);
    setHeaders(copy, headers);
    return copy;
  }
}

function setHeaders(response: Response, headers: Record<string, string>): void {
  for (const name in headers) response.headers.set(name, headers[name]!);
}

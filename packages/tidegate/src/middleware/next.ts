// "tidegate/next": limits route handlers and the proxy (formerly middleware) of Next.js.

import { TidegateError } from "../errors.ts";
import { requireFunction } from "../options/options.ts";
import {
  type OwnLimiter,
  type ShortForm,
  toLongForm,
  withOwnLimiter,
} from "./core/options/short-form.ts";
import { WEB } from "./core/web/web-framework.ts";
import { limitHandler, type RateLimitOptions } from "./core/web/web-handler.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { OwnLimiter, RequestLimit, ShortForm } from "./core/options/short-form.ts";
export type { WebOutcome } from "./core/web/web-exchange.ts";
export { clientIp, decisionOf, type RateLimitOptions } from "./core/web/web-handler.ts";

/**
 * Returns a route handler or proxy that limits its requests. A denial is a 429 or 503; errors reject the promise.
 * Next.js does not reveal the client's IP address, so set `trustProxy`, `ip` or `key`. Permits and refunds work only
 * in route handlers, because a proxy ends before the route runs.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * export const GET = withRateLimit(() => new Response("Hello"), { limiter, policy: "api", trustProxy: 1 });
 */
export function withRateLimit<Name extends string, Input extends Request, Rest extends unknown[]>(
  handler: (request: Input, ...rest: Rest) => Response | Promise<Response>,
  options: RateLimitOptions<Name, Input, Rest>,
): (request: Input, ...rest: Rest) => Promise<Response> {
  requireFunction("handler", handler);

  const limited = limitHandler<Input, Rest>(async (request, rest, exchange) => {
    try {
      const response = await handler(request, ...rest);
      // The exchange is watched if a concurrency permit or a refund waits for the end of the response.
      if (exchange.isWatched) rejectProxy(response);
      return response;
    } catch (error) {
      // This releases the permit, also after the error of rejectProxy().
      exchange.end({ status: statusOfThrown(error), sent: true });
      throw error;
    }
  }, options);

  // limitHandler() has validated the options by now, so a misspelt one gets its own error instead of this one.
  const canIdentifyCaller = options.key || options.ip || options.trustProxy;
  if (!canIdentifyCaller) {
    throw new TidegateError("INVALID_OPTION", NO_ADDRESS, { field: "trustProxy" });
  }
  return limited;
}

/**
 * The short form of `withRateLimit()`: allows each caller `limit` requests in a sliding `window`, with a limiter of its
 * own. Call it once, at start. It counts in memory, so on a serverless host, pass a `store` and a `name`.
 * The result also has that `limiter` and its `policy`, for example to reset a key.
 * @throws TidegateError INVALID_OPTION with the option's name.
 * @example
 * export const GET = limitRequests(() => new Response("Hello"), { limit: 100, window: "1m", trustProxy: 1 });
 */
export function limitRequests<Input extends Request, Rest extends unknown[]>(
  handler: (request: Input, ...rest: Rest) => Response | Promise<Response>,
  options: ShortForm<RateLimitOptions<string, Input, Rest>>,
): ((request: Input, ...rest: Rest) => Promise<Response>) & OwnLimiter<Request> {
  requireFunction("handler", handler);
  const longForm = toLongForm(options, WEB.extraOptions);
  return withOwnLimiter(withRateLimit(handler, longForm), longForm);
}

function rejectProxy(response: Response | undefined): void {
  if (passesRequestOn(response)) {
    throw new TidegateError("INVALID_OPTION", NOT_IN_PROXY, { field: "policy" });
  }
}

/** Whether a proxy has returned nothing, NextResponse.next() or NextResponse.rewrite(). */
function passesRequestOn(response: Response | undefined): boolean {
  return (
    !response ||
    response.headers.has("x-middleware-next") ||
    response.headers.has("x-middleware-rewrite")
  );
}

/**
 * redirect() and notFound() work by throwing. They are no server errors, and must not be refunded as such. Their status
 * is at the end of the error's `digest`, as in "NEXT_REDIRECT;replace;/login;307;".
 */
function statusOfThrown(error: unknown): number {
  const digest = String((error as { digest?: unknown } | undefined)?.digest);
  if (digest === "NEXT_NOT_FOUND") return 404;

  const status = /^NEXT_.*;(\d{3});?$/.exec(digest)?.[1];
  return status === undefined ? 500 : Number(status);
}

const NO_ADDRESS =
  "trustProxy, ip or key must be set, because Next.js does not reveal the client's IP address; behind one proxy " +
  "that sets X-Forwarded-For, as on Vercel, write trustProxy: 1";

const NOT_IN_PROXY =
  "concurrency limits and refundWhen do not work in a Next.js proxy or middleware, because it finishes before the " +
  "route runs; wrap the route handler instead";

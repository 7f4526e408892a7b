// "tidegate/hono": a middleware for Hono, on any runtime.

import type { Context, MiddlewareHandler, Next } from "hono";
import type { StatusCode } from "hono/utils/http-status";
import type { Decision } from "../decisions/decision.ts";
import { sharedByCopies } from "../platform/shared-by-copies.ts";
import type { Framework } from "./core/framework.ts";
import { Guard } from "./core/guard.ts";
import type { CommonOptions, HeaderOptions, ProxyOptions } from "./core/options/options.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import {
  type OwnLimiter,
  type ShortForm,
  toLongForm,
  withOwnLimiter,
} from "./core/options/short-form.ts";
import { denialAnswer } from "./core/response/denial-page.ts";
import { headersOf } from "./core/visit.ts";
import { webKey } from "./core/web/web-client.ts";
import { CLIENT_GONE, WebExchange, type WebOutcome } from "./core/web/web-exchange.ts";
import { fingerprintOf, WEB, withHeaders } from "./core/web/web-framework.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { OwnLimiter, RequestLimit, ShortForm } from "./core/options/short-form.ts";
export type { WebOutcome } from "./core/web/web-exchange.ts";

declare module "hono" {
  interface ContextVariableMap {
    /** Decision of the last rate limiter that ran. Undefined if the request was skipped. */
    rateLimit: Decision | undefined;
  }
}

/** Options of `rateLimit()`. */
export interface RateLimitOptions<Name extends string = string>
  extends CommonOptions<Context, Name>,
    HeaderOptions,
    ProxyOptions {
  /** Returns the client's IP address. Default: the address from Node, Bun, Deno or Cloudflare Workers. */
  readonly ip?: (c: Context) => string | null | undefined;
  /** Returns a response instead of the default 429 or 503, or lets the request proceed by returning `next()`. */
  readonly onDenied?: (
    c: Context,
    decision: Decision,
    next: Next,
  ) => Response | ReturnType<MiddlewareHandler>;
  /** Called once, when the body has ended or the client has disconnected. Return true to refund the request. */
  readonly refundWhen?: RefundWhen<(c: Context, outcome: WebOutcome) => boolean, Name>;
}

const HONO: Framework<Context, WebExchange> = {
  ...WEB,
  clientIp,
  publish: (c, _exchange, decision) => c.set("rateLimit", decision),
  fingerprint: (c) => fingerprintOf(c.req.raw),
};

/** The option `ip` by request. A key function calls `clientIp(c)` with only the context, which must lead to it. */
const ipFunctions = sharedByCopies("honoAddresses", () => new WeakMap<Context, () => unknown>());

/**
 * Creates a middleware that limits requests and sets `c.var.rateLimit`. Call it once, at start. A denial is a 429 or
 * 503; errors go to `app.onError`.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * app.use(rateLimit({ limiter, policy: "api" }));
 */
export function rateLimit<Name extends string>(options: RateLimitOptions<Name>): MiddlewareHandler {
  const guard = new Guard(HONO, options);
  const { ip, onDenied } = options;

  return async function rateLimited(c, next) {
    if (ip !== undefined) ipFunctions.set(c, () => ip(c));

    // The exchange ends when the response has been sent, which releases a concurrency permit.
    const exchange = new WebExchange(c.req.raw, {
      server: c.env,
      findContext: () => findWorkerContext(c),
    });
    try {
      const result = await guard.decide(c, exchange);
      if (result === "proceed") {
        exchange.startHandler();
        await next();
      } else if (result === "gone") {
        c.res = new Response(null, { status: CLIENT_GONE });
      } else {
        setDenial(c, result, await onDenied?.(c, result, next));
      }

      replaceResponse(c, await exchange.endAfter(withHeaders(c.res, headersOf(c))));
    } catch (error) {
      endWithError(c, exchange);
      throw error;
    } finally {
      exchange.handler.end();
    }
  };
}

/**
 * The short form of `rateLimit()`: allows each caller `limit` requests in a sliding `window`, with a limiter of its
 * own. Call it once, at start. It counts in memory, unless you pass a `store` and a `name`.
 * The result also has that `limiter` and its `policy`, for example to reset a key.
 * @throws TidegateError INVALID_OPTION with the option's name.
 * @example
 * app.use(limitRequests({ limit: 100, window: "1m" }));
 */
export function limitRequests(
  options: ShortForm<RateLimitOptions>,
): MiddlewareHandler & OwnLimiter<Context> {
  const longForm = toLongForm(options, HONO.extraOptions);
  return withOwnLimiter(rateLimit(longForm), longForm);
}

/** @param custom the result of the application's `onDenied`. */
function setDenial(c: Context, decision: Decision, custom: Awaited<ReturnType<MiddlewareHandler>>) {
  // If `onDenied` has called `next()`, the handler has already set the response.
  if (!c.finalized) c.res = custom ?? createDenial(c, decision);
}

function createDenial(c: Context, decision: Decision): Response {
  const { status, headers, body } = denialAnswer(decision, c.req.header("accept") ?? null);
  // newResponse() keeps the headers of earlier middlewares.
  return c.newResponse(body, status as StatusCode, { ...headers });
}

/** Releases the request's permit, and leaves our headers for the response that app.onError will create. */
function endWithError(c: Context, exchange: WebExchange): void {
  exchange.end({ status: 500, sent: true });
  for (const [name, value] of Object.entries(headersOf(c))) c.header(name, value);
}

function replaceResponse(c: Context, response: Response): void {
  if (response === c.res) return;

  // Clear the old response first. Otherwise Hono copies the new one to merge them, and its body loses its length.
  c.res = undefined;
  c.res = response;
}

/** Returns the execution context in Cloudflare Workers. */
function findWorkerContext(c: Context): unknown {
  try {
    return c.executionCtx;
  } catch {
    // Hono throws on other runtimes.
    return undefined;
  }
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It follows the options `trustProxy` and `ip` of the middleware.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * app.use(rateLimit({ limiter, policy: "api", key: (c) => `${clientIp(c)} ${c.req.method}` }));
 */
export function clientIp(c: Context): string {
  return webKey(c, {
    request: c.req.raw,
    server: c.env?.server ?? c.env,
    ip: ipFunctions.get(c),
  });
}

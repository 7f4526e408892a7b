// "tidegate/koa": a middleware for Koa.

import type { IncomingMessage, ServerResponse } from "node:http";
import type { ParameterizedContext as Context, Middleware, Next } from "koa";
import type { Decision } from "../decisions/decision.ts";
import {
  clientKey,
  defaultKey,
  forwardedKey,
  nodeHeaders,
  originBehindAnyProxy,
} from "./core/client-key.ts";
import type { Framework } from "./core/framework.ts";
import { Guard } from "./core/guard.ts";
import { HandlerState } from "./core/handler-state.ts";
import { keepFromSharedCaches } from "./core/node-caching.ts";
import { fingerprintOf, setHeaders, watchExchange } from "./core/node-exchange.ts";
import {
  type CommonOptions,
  HEADER_OPTIONS,
  type HeaderOptions,
  type ProxyOptions,
} from "./core/options/options.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import {
  type OwnLimiter,
  type ShortForm,
  toLongForm,
  withOwnLimiter,
} from "./core/options/short-form.ts";
import { denialAnswer } from "./core/response/denial-page.ts";
import { headersOf, visitOf } from "./core/visit.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { OwnLimiter, RequestLimit, ShortForm } from "./core/options/short-form.ts";

declare module "koa" {
  interface DefaultState {
    /** The `Decision` of the last rate limiter that ran. Undefined if the request was skipped. */
    // biome-ignore lint/suspicious/noExplicitAny: as in the types of Koa 3, so that the same code compiles with Koa 4
    rateLimit?: any;
  }
}

/** Options of `rateLimit()`. */
export interface RateLimitOptions<Name extends string = string>
  extends CommonOptions<Context, Name>,
    HeaderOptions,
    ProxyOptions {
  /** Sets a status and a body instead of the default 429 or 503, or lets the request proceed by returning `next()`. */
  readonly onDenied?: (ctx: Context, decision: Decision, next: Next) => unknown;
  /** Called once, when the response has been sent or its connection has closed. Return true to refund the request. */
  readonly refundWhen?: RefundWhen<(ctx: Context) => boolean, Name>;
}

/** The middleware's `ctx.state`. It allows other fields, because Koa 4 compares it with the application's own type. */
export type RateLimitState = Record<string, unknown> & { rateLimit?: Decision };

/** Koa's context has both the request and the response, so the handler's state takes the place of the latter. */
const KOA: Framework<Context, HandlerState> = {
  extraOptions: [...HEADER_OPTIONS, "trustProxy"],
  clientIp,
  exchange: (ctx, handler) => ({
    ...watchExchange(requestOf(ctx), responseOf(ctx)),
    watchHandler: () => handler,
  }),
  publish(ctx, _response, decision, headers) {
    ctx.state.rateLimit = decision;
    setHeaders(responseOf(ctx), headers);
    keepFromSharedCaches(responseOf(ctx), headers);
  },
  fingerprint: (ctx) => fingerprintOf(requestOf(ctx), ctx.originalUrl),
};

// Under HTTP/2, these are the objects of Node's compatibility API, which our functions for HTTP/1 also handle.
const requestOf = (ctx: Context) => ctx.req as IncomingMessage;
const responseOf = (ctx: Context) => ctx.res as ServerResponse;

/**
 * Creates a middleware that limits requests and sets `ctx.state.rateLimit`. Call it once, at start. A denial is a 429
 * or 503; errors are thrown to the middlewares before it.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * app.use(rateLimit({ limiter, policy: "api" }));
 */
export function rateLimit<Name extends string>(
  options: RateLimitOptions<Name>,
): Middleware<RateLimitState> {
  const guard = new Guard(KOA, options);
  const onDenied: RateLimitOptions["onDenied"] = options.onDenied ?? deny;

  return async function rateLimited(ctx, next) {
    const handler = new HandlerState();
    const result = await guard.decide(ctx, handler);
    // The client has disconnected, so there is nobody to answer.
    if (result === "gone") return;

    try {
      handler.start();
      if (result === "proceed") {
        await next();
      } else {
        await onDenied(ctx, result, next);
      }
    } catch (error) {
      restoreHeadersAtEnd(ctx);
      throw error;
    } finally {
      handler.end();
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
): Middleware<RateLimitState> & OwnLimiter<Context> {
  const longForm = toLongForm(options, KOA.extraOptions);
  return withOwnLimiter(rateLimit(longForm), longForm);
}

/**
 * Koa's error handler removes all headers, so we set ours again just before the response ends. It would keep those in
 * `error.headers`, but several requests may share one error object.
 */
function restoreHeadersAtEnd(ctx: Context): void {
  const res = responseOf(ctx);
  const { end } = res;
  res.end = (...args: unknown[]) => {
    const lost = Object.entries(headersOf(ctx)).filter(([name]) => !res.hasHeader(name));
    setHeaders(res, Object.fromEntries(lost));
    return Reflect.apply(end, res, args);
  };
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It follows the option `trustProxy`, or else Koa's options `proxy` and `maxIpsCount`.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * app.use(rateLimit({ limiter, policy: "api", key: (ctx) => `${clientIp(ctx)} ${ctx.method}` }));
 */
export function clientIp(ctx: Context): string {
  const header = nodeHeaders(ctx);
  if (visitOf(ctx)?.settings.trustProxy !== undefined) {
    return forwardedKey(ctx, ctx.socket.remoteAddress, header);
  }

  const { proxy, maxIpsCount, proxyIpHeader } = ctx.app;
  const example = (proxies: number) => `new Koa({ proxy: true, maxIpsCount: ${proxies} })`;
  if (!proxy) return defaultKey(ctx, { peer: ctx.ip, header }, example);

  const trustsEverybody = !maxIpsCount && proxyIpHeader.toLowerCase() === "x-forwarded-for";
  if (trustsEverybody) {
    return defaultKey(ctx, originBehindAnyProxy(ctx.ip, ctx.socket, header), example);
  }

  // The options name the number of proxies, or a header of their own, so Koa finds the address itself.
  return clientKey(ctx, {
    address: ctx.ip,
    ignoresProxy: false,
    isProxy: () => ctx.ips.length < (maxIpsCount || 1),
    example,
  });
}

function deny(ctx: Context, decision: Decision): void {
  const { status, headers, body } = denialAnswer(decision, ctx.headers.accept);
  ctx.status = status;
  ctx.set(headers);
  ctx.body = body;
}

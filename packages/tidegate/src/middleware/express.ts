// "tidegate/express": a middleware for Express.

import type { NextFunction, Request, RequestHandler, Response } from "express";
import type { Decision } from "../decisions/decision.ts";
import { Guard } from "./core/guard.ts";
import { followResult } from "./core/guard-result.ts";
import type { CommonOptions, HeaderOptions } from "./core/options/options.ts";
import { withPeerAdvice } from "./core/options/peer-options.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import {
  type OwnLimiter,
  type ShortForm,
  toLongForm,
  withOwnLimiter,
} from "./core/options/short-form.ts";
import { denialAnswer } from "./core/response/denial-page.ts";
import { EXPRESS } from "./express-framework.ts";
import { EXPRESS_RATE_LIMIT } from "./express-peer.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { OwnLimiter, RequestLimit, ShortForm } from "./core/options/short-form.ts";

declare global {
  namespace Express {
    interface Request {
      /** Decision of the last rate limiter that ran. Undefined if the request was skipped. */
      rateLimit?: Decision;
    }
  }
}

/** Options of `rateLimit()`. */
export interface RateLimitOptions<Name extends string = string>
  extends CommonOptions<Request, Name>,
    HeaderOptions {
  /**
   * Answers a denied request instead of the default 429 or 503, or lets it proceed by calling `next()`. The headers are
   * set already, the status is not.
   */
  readonly onDenied?: (
    req: Request,
    res: Response,
    decision: Decision,
    next: NextFunction,
  ) => unknown;
  /**
   * Called once, when the response has been sent or its connection has closed. Return true to refund the request.
   * `res.writableFinished` is true if the response was sent.
   */
  readonly refundWhen?: RefundWhen<(req: Request, res: Response) => boolean, Name>;
}

/**
 * Creates a middleware that limits requests and sets `req.rateLimit`. Call it once, at start, and not per request.
 * - Allowed requests proceed. If the policy has a queue, they wait for their turn; if it has a concurrency limit, they
 *   hold a permit until the response is over and the handler has ended.
 * - Denied requests get a 429 with a problem document, or a 503 if the store did not answer and the policy's
 *   `onStoreFailure` is "deny".
 * - Errors go to `next(error)`.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * app.use(rateLimit({ limiter, policy: "api" }));
 */
export function rateLimit<Name extends string>(options: RateLimitOptions<Name>): RequestHandler {
  const guard = withPeerAdvice(EXPRESS_RATE_LIMIT, options, () => new Guard(EXPRESS, options));
  const onDenied: RateLimitOptions["onDenied"] = options.onDenied ?? deny;

  return function rateLimited(req, res, next) {
    let result = guard.decide(req, res);

    // With express-ws, the WebSocket is already open at this point. Pause it while we wait for the decision, because a
    // message that arrives before the route listens would be lost.
    if (result instanceof Promise && "ws" in req) {
      req.socket.pause();
      result = result.finally(() => req.socket.resume());
    }

    followResult(result, next, (decision) => onDenied(req, res, decision, next), res);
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
  options: ShortForm<RateLimitOptions, Response>,
): RequestHandler & OwnLimiter<Request> {
  const longForm = withPeerAdvice(EXPRESS_RATE_LIMIT, options, () =>
    toLongForm(options, EXPRESS.extraOptions, (req: Request) => req.res),
  );
  return withOwnLimiter(rateLimit(longForm), longForm);
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It follows the setting "trust proxy" if that names proxies or their number.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * app.use(rateLimit({ limiter, policy: "api", key: (req) => `${clientIp(req)} ${req.method}` }));
 */
export function clientIp(req: Request): string {
  return EXPRESS.clientIp(req);
}

function deny(req: Request, res: Response, decision: Decision): void {
  if (res.writableEnded) return;
  if (res.headersSent || res.destroyed) {
    // If part of another response has been sent, closing the connection is the only way left to deny the request.
    res.destroy();
    return;
  }

  const { status, headers, body } = denialAnswer(decision, req.headers?.accept);
  res.statusCode = status;
  for (const [name, value] of Object.entries(headers)) res.setHeader(name, value);
  res.end(body);
}

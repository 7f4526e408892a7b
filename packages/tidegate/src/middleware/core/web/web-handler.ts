// Wraps a function from Request to Response, for "tidegate/fetch" and "tidegate/next".

import type { Decision } from "../../../decisions/decision.ts";
import { sharedByCopies } from "../../../platform/shared-by-copies.ts";
import { headersKey } from "../client-key.ts";
import { Guard, headersOf } from "../guard.ts";
import type { CommonOptions, HeaderOptions, ProxyOptions } from "../options/options.ts";
import type { RefundWhen } from "../options/refund-when.ts";
import { lastDecision, setVisit } from "../visit.ts";
import {
  CLIENT_GONE,
  denialResponse,
  fingerprintOf,
  WEB,
  type WebClient,
  WebExchange,
  type WebOutcome,
  webKey,
  withHeaders,
} from "./web-exchange.ts";

/** Options of `withRateLimit()`. `Input` and `Rest` are the parameters of the handler. */
export interface RateLimitOptions<
  Name extends string = string,
  Input extends Request = Request,
  Rest extends unknown[] = unknown[],
> extends CommonOptions<Input, Name>,
    HeaderOptions,
    ProxyOptions {
  /** Returns the client's IP address. Default: the address from Bun, Deno, Cloudflare Workers or @hono/node-server. */
  readonly ip?: (request: Input, ...rest: Rest) => string | null | undefined;
  /** Returns a response, or undefined for the default 429 or 503, or `next()` to let the request proceed. */
  readonly onDenied?: (
    request: Input,
    decision: Decision,
    next: () => Promise<Response>,
  ) => Response | undefined | Promise<Response | undefined>;
  /** Called once, when the body has ended or the client has disconnected. Return true to refund the request. */
  readonly refundWhen?: RefundWhen<(request: Input, outcome: WebOutcome) => boolean, Name>;
}

/** The requests in progress. */
const clients = sharedByCopies("webClients", () => new WeakMap<Request, WebClient>());

/** Limits a handler, which also receives the exchange. */
export function limitHandler<Input extends Request, Rest extends unknown[]>(
  handler: (request: Input, rest: Rest, exchange: WebExchange) => Promise<Response>,
  options: RateLimitOptions<string, Input, Rest>,
): (request: Input, ...rest: Rest) => Promise<Response> {
  const guard = new Guard<Input, WebExchange>(
    { ...WEB, clientIp, fingerprint: fingerprintOf },
    options,
  );
  const { ip, onDenied } = options;
  return async function rateLimited(request, ...rest) {
    const outer = clients.get(request);
    // Tests often send the same Request again.
    if (outer === undefined) setVisit(request, undefined);
    const server = rest[0] ?? outer?.server;
    clients.set(request, {
      request,
      server,
      ip: ip ? () => ip(request, ...rest) : outer?.ip,
    });
    const exchange = new WebExchange(request, () => rest[1]);
    const next = () => handler(request, rest, exchange);
    try {
      const verdict = await guard.decide(request, exchange);
      if (verdict === "gone") return new Response(null, { status: CLIENT_GONE });
      const response =
        verdict === "proceed"
          ? await next()
          : ((await onDenied?.(request, verdict, next)) ?? denialResponse(request, verdict));
      if (response !== undefined)
        return await exchange.until(withHeaders(response, headersOf(request)));
      // After an upgrade to WebSocket, a handler of Bun returns nothing.
      exchange.end({ status: 101, sent: true });
      return response;
    } catch (error) {
      exchange.end({ status: 500, sent: true });
      throw error;
    } finally {
      if (outer === undefined) clients.delete(request);
    }
  };
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It follows the options `trustProxy` and `ip` of `withRateLimit()`.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * const key = (request: Request) => `${clientIp(request)} ${request.method}`;
 */
export function clientIp(request: Request): string;
/**
 * Returns the same key outside `withRateLimit()`, as in a server action or a page, from X-Forwarded-For.
 * @throws TidegateError INVALID_OPTION with the option's name, or INVALID_REQUEST if there is no usable address.
 * @example
 * const keyOf = (headers: Headers) => clientIp(headers, { trustProxy: 1 });
 */
export function clientIp(
  source: Request | Pick<Headers, "get">,
  options: {
    /** The proxies that append to X-Forwarded-For: their number, 1 to 16, or their IP addresses and ranges. */
    readonly trustProxy: number | readonly string[];
    /** Length of the IPv6 prefix that counts as one client. Default 64. */
    readonly ipv6Prefix?: number;
  },
): string;
// With a declared second parameter, `key: clientIp` would receive the name of the policy.
export function clientIp(
  source: Request | Pick<Headers, "get">,
  ...[options]: [ProxyOptions?]
): string {
  if (!(source && "url" in source)) return headersKey(source, options);
  if (options !== undefined) return headersKey(source.headers, options);
  return webKey(
    source,
    clients.get(source) ?? { request: source, server: undefined, ip: undefined },
  );
}

/**
 * Returns the decision of the last rate limiter that ran. Undefined if the request was skipped.
 * @example
 * const handler = (request: Request) => Response.json({ remaining: decisionOf(request)?.remaining });
 */
export function decisionOf(request: Request): Decision | undefined {
  return lastDecision(request);
}

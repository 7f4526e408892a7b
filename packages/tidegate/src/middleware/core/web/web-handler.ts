// Adds a rate limit to a function from Request to Response, for "tidegate/fetch" and "tidegate/next".

import type { Decision } from "../../../decisions/decision.ts";
import { sharedByCopies } from "../../../platform/shared-by-copies.ts";
import { Guard } from "../guard.ts";
import { headersKey } from "../headers-key.ts";
import type { CommonOptions, HeaderOptions, ProxyOptions } from "../options/options.ts";
import type { RefundWhen } from "../options/refund-when.ts";
import { forgetVisit, headersOf, lastDecision } from "../visit.ts";
import { type WebClient, webKey } from "./web-client.ts";
import { CLIENT_GONE, WebExchange, type WebOutcome } from "./web-exchange.ts";
import { denialResponse, fingerprintOf, WEB, withHeaders } from "./web-framework.ts";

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

interface GuardedClient extends WebClient {
  /** The guard of the outermost limited handler. */
  readonly guard: object;
}

/** For each request in progress, the sources of its IP address. `clientIp(request)` has no other way to reach them. */
const clientByRequest = sharedByCopies("webClients", () => new WeakMap<Request, GuardedClient>());

/**
 * Returns a handler that checks each request first.
 * @param handler also receives the exchange, whose end releases the request's concurrency permit.
 */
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
    // Most runtimes pass their server after the request. Cloudflare Workers pass `env` and then their context.
    const server = rest[0];
    const findContext = () => rest[1];

    const isOutermost = !clientByRequest.has(request);
    beginRequest({ request, server, guard, ip: ip ? () => ip(request, ...rest) : undefined });

    const exchange = new WebExchange(request, { server, findContext });
    const next = () => handler(request, rest, exchange);
    try {
      const result = await guard.decide(request, exchange);
      if (result === "gone") return new Response(null, { status: CLIENT_GONE });

      let response: Response;
      if (result === "proceed") {
        exchange.startHandler();
        response = await next();
      } else {
        response = (await onDenied?.(request, result, next)) ?? denialResponse(request, result);
      }

      // After an upgrade to WebSocket, a handler of Bun returns nothing.
      if (response === undefined) {
        exchange.end({ status: 101, sent: true });
        return response;
      }
      return await exchange.endAfter(withHeaders(response, headersOf(request)));
    } catch (error) {
      exchange.end({ status: 500, sent: true });
      throw error;
    } finally {
      exchange.handler.end();
      if (isOutermost) clientByRequest.delete(request);
    }
  };
}

/** Limited handlers can be nested. An inner one inherits the sources of the address that it lacks. */
function beginRequest(client: GuardedClient): void {
  const { request, server, ip, guard } = client;
  const outer = clientByRequest.get(request);
  if (outer === undefined || outer.guard === guard) {
    clientByRequest.set(request, client);
    // Tests often send the same Request again, even several times at once. So drop the decisions of its previous run.
    forgetVisit(request);
  } else {
    clientByRequest.set(request, { ...outer, server: server ?? outer.server, ip: ip ?? outer.ip });
  }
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
// The rest parameter keeps `clientIp.length` at 1. As the option `key`, a function that declares two parameters would
// receive the name of the policy in the second.
export function clientIp(
  source: Request | Pick<Headers, "get">,
  ...[options]: [ProxyOptions?]
): string {
  const isRequest = source && "url" in source;
  if (!isRequest) return headersKey(source, options);
  if (options !== undefined) return headersKey(source.headers, options);

  const client = clientByRequest.get(source) ?? {
    request: source,
    server: undefined,
    ip: undefined,
  };
  return webKey(source, client);
}

/**
 * Returns the decision of the last rate limiter that ran. Undefined if the request was skipped.
 * @example
 * const handler = (request: Request) => Response.json({ remaining: decisionOf(request)?.remaining });
 */
export function decisionOf(request: Request): Decision | undefined {
  return lastDecision(request);
}

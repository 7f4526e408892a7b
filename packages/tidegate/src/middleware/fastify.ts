// "tidegate/fastify": a plugin and a hook for Fastify.

import type { FastifyPluginCallback, FastifyReply, FastifyRequest } from "fastify";
import type { Decision } from "../decisions/decision.ts";
import { TidegateError } from "../errors.ts";
import { validateWord } from "../options/options.ts";
import { denialAnswer } from "./core/denial-page.ts";
import { follow, Guard } from "./core/guard.ts";
import type { CommonOptions, HeaderOptions } from "./core/options.ts";
import type { RefundWhen } from "./core/refund-when.ts";
import { createRoutes, type Defaults, type RouteOverride } from "./core/routes.ts";
import { FASTIFY } from "./fastify-framework.ts";

export type { KeyFunction } from "./core/options.ts";
export type { Defaults, RouteOverride } from "./core/routes.ts";

declare module "fastify" {
  interface FastifyRequest {
    /** Decision of the last rate limiter that ran. Undefined if the request was skipped. */
    rateLimit?: Decision;
  }
  interface FastifyContextConfig {
    /** Options that replace those of the `rateLimit` plugin for this route. False exempts the route. */
    tidegate?: RouteOverride<RateLimitOptions>;
  }
}

type Done = (error?: Error) => void;

/** Options of `rateLimitHook()`, and of a route. */
export interface RateLimitOptions<Name extends string = string>
  extends CommonOptions<FastifyRequest, Name>,
    HeaderOptions {
  /** Sends a reply instead of the default 429 or 503, or lets the request proceed by calling `done()`. */
  readonly onDenied?: (
    request: FastifyRequest,
    reply: FastifyReply,
    decision: Decision,
    done: Done,
  ) => unknown;
  /** Called once, when the reply has been sent or its connection has closed. Return true to refund the request. */
  readonly refundWhen?: RefundWhen<(request: FastifyRequest, reply: FastifyReply) => boolean, Name>;
}

const HOOKS = ["onRequest", "preValidation", "preHandler"] as const;

/** Options of `rateLimit()`. Without `policy`, only routes that name one in `config.tidegate` are limited. */
export interface PluginOptions<Name extends string = string>
  extends Defaults<RateLimitOptions<Name>> {
  /** The hook that decides. Default "onRequest", which runs before the body is read. */
  readonly hook?: (typeof HOOKS)[number];
}

/**
 * Creates a plugin that limits all routes of the instance that registers it, and sets `request.rateLimit`:
 * `app.register(rateLimit({ limiter, policy: "api" }))`. A denial is a 429 or 503; errors go to the error handler.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * await app.register(rateLimit({ limiter, policy: "api" }));
 */
export function rateLimit<Name extends string>(
  options: PluginOptions<Name>,
): FastifyPluginCallback {
  if ("addHook" in Object(options)) {
    const message = "rateLimit creates the plugin: write app.register(rateLimit(options))";
    throw new TidegateError("INVALID_OPTION", message, { field: "rateLimit" });
  }
  const { hook = "onRequest", ...defaults } = { ...options };
  validateWord("hook", hook, HOOKS);
  const hookOf = createRoutes(defaults, rateLimitHook<string>);
  const plugin: FastifyPluginCallback = (app, _options, ready) => {
    if (!app.hasRequestDecorator("rateLimit")) app.decorateRequest("rateLimit", undefined);
    const configOf = createConfigReader();
    // Checks the options of each route at start.
    app.addHook("onRoute", ({ config }) => void hookOf(config?.tidegate));
    app.addHook(hook as "onRequest", (request, reply, done) => {
      const limit = hookOf(configOf(request)?.tidegate);
      if (limit === undefined) done();
      else limit(request, reply, done);
    });
    ready();
  };
  // Without "skip-override", the hooks would apply only inside the plugin.
  return Object.assign(plugin, {
    [Symbol.for("skip-override")]: true,
    [Symbol.for("fastify.display-name")]: "tidegate",
  });
}

/**
 * Creates a hook for a limit that must run after other hooks of a route:
 * `preHandler: [authenticate, rateLimitHook({ limiter, policy: "user", key })]`. It works without the plugin.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * app.post("/login", { onRequest: rateLimitHook({ limiter, policy: "login" }) }, async () => "Hello");
 */
export function rateLimitHook<Name extends string>(
  options: RateLimitOptions<Name>,
): (request: FastifyRequest, reply: FastifyReply, done: Done) => void {
  const guard = new Guard(FASTIFY, options);
  const onDenied: RateLimitOptions["onDenied"] = options.onDenied ?? deny;
  return function rateLimited(request, reply, done) {
    follow(guard.decide(request, reply), done, (decision) =>
      onDenied(request, reply, decision, done),
    );
  };
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It reads `request.ip`, and so follows Fastify's option `trustProxy`.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * const key = (request: FastifyRequest) => `${clientIp(request)} ${request.method}`;
 * await app.register(rateLimit({ limiter, policy: "api", key }));
 */
export function clientIp(request: FastifyRequest): string {
  return FASTIFY.clientIp(request);
}

type RouteConfig = FastifyRequest["routeOptions"]["config"];

/**
 * Creates a fast form of `request.routeOptions.config`, whose getter takes a tenth of the middleware's time. The first
 * request shows under which symbol Fastify keeps the route. If no symbol matches, the getter is used.
 */
function createConfigReader(): (request: FastifyRequest) => RouteConfig | undefined {
  let route: symbol | undefined;
  return (request) => {
    const hidden = request as unknown as Record<symbol, { config: RouteConfig } | undefined>;
    if (route !== undefined) return (hidden[route] ?? request.routeOptions).config;
    const { config } = request.routeOptions;
    route =
      config && Object.getOwnPropertySymbols(request).find((key) => hidden[key]?.config === config);
    return config;
  };
}

function deny(request: FastifyRequest, reply: FastifyReply, decision: Decision): void {
  const { status, headers, body } = denialAnswer(decision, request.headers.accept);
  // Fastify sends a buffer as it is, whatever response schema the route has.
  reply.code(status).headers(headers).send(Buffer.from(body));
}

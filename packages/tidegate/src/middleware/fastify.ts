// "tidegate/fastify": a plugin and a hook for Fastify.

import type { FastifyPluginCallback, FastifyReply, FastifyRequest } from "fastify";
import type { Decision } from "../decisions/decision.ts";
import { TidegateError } from "../errors.ts";
import { validateWord } from "../options/options.ts";
import { memoize } from "../platform/memoize.ts";
import { hasField } from "../platform/untyped.ts";
import { emitWarning } from "../runtime/warnings.ts";
import { Guard } from "./core/guard.ts";
import { followResult } from "./core/guard-result.ts";
import type { CommonOptions, HeaderOptions } from "./core/options/options.ts";
import { withPeerAdvice } from "./core/options/peer-options.ts";
import { valueFor } from "./core/options/per-policy.ts";
import type { RefundWhen } from "./core/options/refund-when.ts";
import { createRoutes, type Defaults, type RouteOverride } from "./core/options/route-options.ts";
import {
  type OwnLimiter,
  type RequestLimit,
  type ShortForm,
  toLongForm,
  withOwnLimiter,
} from "./core/options/short-form.ts";
import { denialAnswer } from "./core/response/denial-page.ts";
import { FASTIFY, withWatchedPromise } from "./fastify-framework.ts";
import { addAfterRouteHooks, createConfigReader, type Hook } from "./fastify-hooks.ts";
import {
  FASTIFY_RATE_LIMIT,
  type Form,
  rejectPeerConfig,
  warnOfEarlierPeerConfigs,
  withRouteAdvice,
} from "./fastify-peer.ts";
import { createRouteLimits, type Route } from "./fastify-route-limits.ts";

export type { KeyFunction } from "./core/options/options.ts";
export type { Defaults, RouteOverride } from "./core/options/route-options.ts";
export type { OwnLimiter, RequestLimit, ShortForm } from "./core/options/short-form.ts";

declare module "fastify" {
  interface FastifyRequest {
    /** Decision of the last rate limiter that ran. Undefined if the request was skipped. */
    rateLimit?: Decision;
  }
  interface FastifyContextConfig {
    /**
     * Options that replace those of the plugin for this route. False exempts the route. Under `limitRequests()`, a
     * `limit` or a `window` gives it a count of its own.
     */
    tidegate?: RouteOverride<
      RateLimitOptions & Pick<RequestLimit<FastifyRequest, string>, "limit" | "window">
    >;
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
  /**
   * The hook that decides. Default "onRequest", which runs before the body is read and before the hooks of a route.
   * The others run after a route's own hooks, such as its authentication, and do not count requests that those reject.
   */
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
  ...misplaced: []
): FastifyPluginCallback {
  return withPeerAdvice(FASTIFY_RATE_LIMIT, misplaced.at(0) ?? options, () => {
    rejectInstance("rateLimit", options);
    return createPlugin("rateLimit", options, ({ tidegate }) => tidegate);
  });
}

/** @param overrideOf returns the options of a route that has `config.tidegate`. */
function createPlugin<Name extends string>(
  form: Form,
  options: PluginOptions<Name>,
  overrideOf: (route: Route) => unknown,
): FastifyPluginCallback {
  const { hook: phase = "onRequest", ...defaults } = { ...options };
  validateWord("hook", phase, HOOKS);
  const hookForOverride = createRoutes(defaults, rateLimitHook<string>);
  const defaultHook = hookForOverride(undefined);
  const findOwnHook = memoize((route: Route) =>
    hookForOverride(overrideOf(route) as RouteOverride<RateLimitOptions>),
  );
  const hookForRoute = (route: Route | undefined) =>
    route?.tidegate === undefined ? defaultHook : findOwnHook(route);

  const plugin: FastifyPluginCallback = (app, _options, ready) => {
    rejectUseAsHook(app);
    if (!app.hasRequestDecorator("rateLimit")) app.decorateRequest("rateLimit", undefined);

    const warn = defaults.onWarning ?? emitWarning;
    warnOfEarlierPeerConfigs(app, form, warn);

    // Create the hook of each route as it is added, so that mistakes in its options show at start.
    app.addHook("onRoute", function (route) {
      rejectPeerConfig(this, route, form);
      const { method, url, config } = route;
      const hook = withRouteAdvice(route, () => hookForRoute({ ...config, method, url }));
      if (hook !== undefined) route.handler = withWatchedPromise(route.handler);
    });

    const configOf = createConfigReader();
    const limitHook: Hook = (request, reply, done) => {
      const routeHook = hookForRoute(configOf(request));
      if (routeHook === undefined) {
        done();
      } else {
        routeHook(request, reply, done);
      }
    };

    if (phase === "onRequest") {
      app.addHook(phase, limitHook);
    } else {
      addAfterRouteHooks(app, { phase, limitHook, warn });
    }
    ready();
  };

  // Without "skip-override", the hooks would apply only inside the plugin.
  return Object.assign(plugin, {
    [Symbol.for("skip-override")]: true,
    [Symbol.for("fastify.display-name")]: "tidegate",
  });
}

/**
 * The short form of `rateLimit()`: allows each caller `limit` requests in a sliding `window`, with a limiter of its
 * own. It counts in memory, unless you pass a `store` and a `name`.
 * A route can have a limit of its own: `config: { tidegate: { limit: 5, window: "15m" } }`.
 * The result also has that `limiter` and its `policy`, for example to reset a key.
 * @throws TidegateError INVALID_OPTION with the option's name.
 * @example
 * await app.register(limitRequests({ limit: 100, window: "1m" }));
 */
export function limitRequests(
  options: ShortForm<PluginOptions, string>,
  ...misplaced: []
): FastifyPluginCallback & OwnLimiter<FastifyRequest> {
  const longForm = withPeerAdvice(FASTIFY_RATE_LIMIT, misplaced.at(0) ?? options, () => {
    rejectInstance("limitRequests", options);
    return toLongForm(options, [...FASTIFY.extraOptions, "hook"], keyReader(options));
  });
  const overrideOf = createRouteLimits(longForm.limiter, options, keyReader);
  return withOwnLimiter(createPlugin("limitRequests", longForm, overrideOf), longForm);
}

// The README of @fastify/rate-limit has `app.register(import(...), options)`. Without a default export, Fastify would
// fail on that with "plugin.toString is not a function", instead of our error with the line to write.
// biome-ignore lint/style/noDefaultExport: Fastify reads the default export.
export default limitRequests;

/** As in @fastify/rate-limit, a function `limit` receives the key as its second argument. */
function keyReader(options: {
  readonly key?: unknown;
}): (request: FastifyRequest) => Promise<string> {
  return async (request) =>
    String(await valueFor<unknown, FastifyRequest>(options.key, request, "", clientIp));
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
    const result = guard.decide(request, reply);
    followResult(result, done, (decision) => onDenied(request, reply, decision, done), reply.raw);
  };
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. It follows Fastify's option `trustProxy` if that names proxies.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * const key = (request: FastifyRequest) => `${clientIp(request)} ${request.method}`;
 * await app.register(rateLimit({ limiter, policy: "api", key }));
 */
export function clientIp(request: FastifyRequest): string {
  return FASTIFY.clientIp(request);
}

/**
 * Most plugins are registered as `app.register(plugin, options)`. That would pass the instance as our options, and
 * those as the argument `misplaced`.
 */
function rejectInstance(name: string, options: unknown): void {
  if (!hasField(options, "addHook")) return;

  const message = `${name} creates the plugin: write app.register(${name}(options))`;
  throw new TidegateError("INVALID_OPTION", message, { field: name });
}

/** In other frameworks, a route takes the result of `limitRequests()`. Fastify would call our plugin with a request. */
function rejectUseAsHook(app: object): void {
  if ("addHook" in app) return;

  const message =
    "The rate limit plugin is no hook. To limit only some routes, register it inside the plugin that adds them, " +
    "or give those routes a rateLimitHook().";
  throw new TidegateError("INVALID_OPTION", message, { field: "rateLimit" });
}

function deny(request: FastifyRequest, reply: FastifyReply, decision: Decision): void {
  const { status, headers, body } = denialAnswer(decision, request.headers.accept);
  // Fastify sends a buffer as it is, whatever response schema the route has.
  reply.code(status).headers(headers).send(Buffer.from(body));
}

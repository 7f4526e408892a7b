// Installs the hook of "tidegate/fastify" behind the hooks of each route, and finds the route of a request.

import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { hasField } from "../platform/untyped.ts";
import { reportOnce, type Warn } from "../runtime/misuse.ts";

export type Hook = (
  request: FastifyRequest,
  reply: FastifyReply,
  done: (error?: Error) => void,
) => void;

type RouteConfig = FastifyRequest["routeOptions"]["config"];

interface LateHook {
  readonly phase: "preValidation" | "preHandler";
  readonly limitHook: Hook;
  readonly warn: Warn;
}

/**
 * Fastify runs the hooks of an instance before those of a route, so they cannot see the user whom a route
 * authenticates. This appends `limitHook` to the hooks of each route instead.
 *
 * That misses unknown paths, which have no route, and the routes that were added before the plugin had loaded. For
 * their requests, a hook of the instance is the fallback.
 */
export function addAfterRouteHooks(
  app: FastifyInstance,
  { phase, limitHook, warn }: LateHook,
): void {
  // After reply.callNotFound(), Fastify runs the "preHandler" hooks of the instance again.
  const limitOnce = oncePerRequest(limitHook);
  const wasAppendedTo = appendToLaterRoutes(app, phase, limitOnce);

  const configOf = createConfigReader();
  const fallback: Hook = (request, reply, done) => {
    const config = configOf(request);
    if (wasAppendedTo(config)) {
      done();
      return;
    }

    const isLimitedRoute = !request.is404 && config?.tidegate !== false;
    if (isLimitedRoute) {
      const message =
        `The route ${config?.url} was added before the rate limit plugin had loaded. Its own ${phase} hooks run ` +
        "after the limit, which therefore cannot see a user whom they authenticate. Write " +
        "await app.register(...) before you add routes.";
      reportOnce(warn, "TIDEGATE_ROUTE_BEFORE_PLUGIN", message);
    }
    limitOnce(request, reply, done);
  };
  app.addHook(phase as "preHandler", fallback);
}

/** Returns a hook that does nothing if it has seen the request before. */
function oncePerRequest(hook: Hook): Hook {
  const wasSeen = Symbol("this plugin has seen the request");
  return (request, reply, done) => {
    if (wasSeen in request) {
      done();
      return;
    }
    Reflect.set(request, wasSeen, true);
    hook(request, reply, done);
  };
}

/** Appends a hook to each route that is added from now on. Returns a test whether a route has received it. */
function appendToLaterRoutes(
  app: FastifyInstance,
  phase: LateHook["phase"],
  hook: Hook,
): (config: RouteConfig | undefined) => boolean {
  const hasHook = Symbol("the route has the hook of this plugin");
  app.addHook("onRoute", (route) => {
    // Routes may share their list of hooks and their config, so both are copied.
    const hooks = [route[phase] ?? [], hook].flat();
    Object.assign(route, { [phase]: hooks, config: { ...route.config, [hasHook]: true } });
  });
  return (config) => hasField(config, hasHook);
}

/**
 * Creates a fast form of `request.routeOptions.config`, whose getter takes a tenth of the middleware's time. The first
 * request shows under which symbol Fastify keeps the route. If no symbol matches, the getter is used.
 */
export function createConfigReader(): (request: FastifyRequest) => RouteConfig | undefined {
  let routeSymbol: symbol | undefined;

  return (request) => {
    const internals = request as unknown as Record<symbol, { config: RouteConfig } | undefined>;
    if (routeSymbol !== undefined) {
      const route = internals[routeSymbol] ?? request.routeOptions;
      return route.config;
    }

    const { config } = request.routeOptions;
    if (config) {
      const symbols = Object.getOwnPropertySymbols(request);
      routeSymbol = symbols.find((symbol) => internals[symbol]?.config === config);
    }
    return config;
  };
}

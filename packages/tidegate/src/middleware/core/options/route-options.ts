// Options per route, for frameworks in which one plugin serves all routes, methods or events. The plugin has defaults,
// and a route may override them. Each override gets a middleware of its own.

import { optionError } from "../../../options/options.ts";
import { memoize } from "../../../platform/memoize.ts";
import { namesNoPolicy, PER_POLICY, type PerPolicyOptions } from "./per-policy.ts";

/** Options that replace the defaults for one route. False exempts the route. */
export type RouteOverride<Options> = Partial<Options> | false;

/** Defaults for all routes. Without `policy`, only routes that name one are limited. */
export type Defaults<Options extends { readonly policy: unknown }> = Omit<Options, "policy"> &
  Partial<Pick<Options, "policy">>;

/** The options that this file reads. It passes all others on. */
type AnyRouteOptions = PerPolicyOptions & { readonly policy?: unknown };

/**
 * Returns a function that finds the middleware of a route by its override; undefined if the route is not limited.
 * @param create checks options and creates a middleware. Runs once for each override.
 */
export function createRoutes<Options extends { readonly policy: unknown }, Middleware>(
  defaults: Defaults<Options>,
  create: (options: Options) => Middleware,
): (override: RouteOverride<Options> | undefined) => Middleware | undefined {
  // The types cannot show that the result has a policy. create() checks that, with everything else.
  const createMiddleware = (override: AnyRouteOptions) =>
    create({ ...inheritDefaults(defaults, override), ...override } as Options);
  const findOrCreate = memoize(createMiddleware);
  const defaultMiddleware = createDefault(defaults, createMiddleware);

  return (override) => {
    if (override === undefined) return defaultMiddleware;
    if (override === false) return undefined;

    if (typeof override !== "object" || override === null) {
      const expected = 'false, or an object such as { policy: "login" }';
      throw optionError("route options", expected, override);
    }
    return findOrCreate(override);
  };
}

/** Like `createRoutes`, for overrides that are listed by the name of their route. */
export function createNamedRoutes<Options extends { readonly policy: unknown }, Middleware>(
  defaults: Defaults<Options>,
  overrides: Readonly<Record<string, RouteOverride<Options>>> | undefined,
  create: (options: Options) => Middleware,
): (name: string) => Middleware | undefined {
  if (defaults.policy === undefined && overrides === undefined) {
    throw optionError("policy", "a policy's name", undefined);
  }

  const middlewareFor = createRoutes(defaults, create);
  const overrideByName = new Map(Object.entries(overrides ?? {}));

  // Create all middlewares now, so that mistakes show at start.
  for (const override of overrideByName.values()) middlewareFor(override);

  return (name) => middlewareFor(overrideByName.get(name));
}

/** Returns the middleware of the routes without an override. They are not limited if there is no default policy. */
function createDefault<Middleware>(
  { policy }: AnyRouteOptions,
  createMiddleware: (override: AnyRouteOptions) => Middleware,
): Middleware | undefined {
  // Mistakes in the other defaults must show at start even then. An empty list of policies lets create() check them.
  const middleware = createMiddleware({ policy: policy ?? (() => []) });
  return policy === undefined ? undefined : middleware;
}

/**
 * Returns the defaults that apply to a route. A default that names no policy was written for the default policy, so a
 * route with another policy does not inherit it: a customer's generous `limits` for "api" must not loosen "login". The
 * `key` is the exception, because the caller is still the same.
 */
function inheritDefaults(defaults: AnyRouteOptions, override: AnyRouteOptions): AnyRouteOptions {
  if (!replacesDefaultPolicy(defaults, override)) return defaults;

  const inherited = { ...defaults };
  for (const field of PER_POLICY) {
    const isForDefaultPolicy = field !== "key" && namesNoPolicy(field, defaults[field]);
    if (isForDefaultPolicy) inherited[field] = undefined;
  }
  return inherited;
}

/** Either side may have a list of policies. The default is replaced if the route keeps none of them. */
function replacesDefaultPolicy(defaults: AnyRouteOptions, override: AnyRouteOptions): boolean {
  if (defaults.policy === undefined || override.policy === undefined) return false;

  const routePolicies = [override.policy].flat();
  return ![defaults.policy].flat().some((name) => routePolicies.includes(name));
}

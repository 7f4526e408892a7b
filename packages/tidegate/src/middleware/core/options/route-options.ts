// Options per route, for frameworks in which one plugin serves all routes, methods or events. The plugin has defaults,
// and a route may override them. Each override gets a middleware of its own.

import { optionError } from "../../../options/options.ts";
import { memoize } from "../../../platform/memoize.ts";
import { isSameForAllPolicies, PER_POLICY, type PerPolicyOptions } from "./per-policy.ts";

/** Options that replace the defaults for one route. False exempts the route. */
export type RouteOverride<Options> = Partial<Options> | false;

/** Defaults for all routes. Without `policy`, only routes that name one are limited. */
export type Defaults<Options extends { readonly policy: unknown }> = Omit<Options, "policy"> &
  Partial<Pick<Options, "policy">>;

/**
 * Returns a function that finds the middleware of a route by its override; undefined if the route is not limited.
 * @param create checks options and creates a middleware. Runs once for each override.
 */
export function createRoutes<Options extends { readonly policy: unknown }, Middleware>(
  defaults: Defaults<Options>,
  create: (options: Options) => Middleware,
): (override: RouteOverride<Options> | undefined) => Middleware | undefined {
  const createWithOverride = (override: object) => {
    const options = { ...inheritedDefaults(defaults, override), ...override };
    return create(options as unknown as Options);
  };
  const findOrCreate = memoize(createWithOverride);

  // Without a default policy, this middleware is never used. It is created anyway, to check the defaults at start.
  const noPolicies = () => [];
  const defaultMiddleware = createWithOverride({ policy: defaults.policy ?? noPolicies });

  return (override) => {
    if (override === undefined) {
      return defaults.policy === undefined ? undefined : defaultMiddleware;
    }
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

/**
 * Returns the defaults that apply to a route. If the route replaces the default policy, options that were written for
 * that policy are dropped: a customer's generous `limits` for "api" must not loosen "login". The `key` is kept, because
 * the caller is still the same.
 */
function inheritedDefaults(
  defaults: PerPolicyOptions & { readonly policy?: unknown },
  { policy = defaults.policy }: { policy?: unknown },
): object {
  const routePolicies = [policy].flat();
  const keepsDefaultPolicy = [defaults.policy].flat().some((name) => routePolicies.includes(name));
  if (defaults.policy === undefined || keepsDefaultPolicy) return defaults;

  const inherited = { ...defaults };
  for (const field of PER_POLICY) {
    if (field !== "key" && isSameForAllPolicies(field, inherited[field])) {
      inherited[field] = undefined;
    }
  }
  return inherited;
}

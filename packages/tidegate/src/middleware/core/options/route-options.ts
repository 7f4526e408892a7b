// Options per route, for frameworks that have one middleware for all routes, methods or events.

import { optionError } from "../../../options/options.ts";
import { memoize } from "../../../platform/memoize.ts";
import { isForAll, PER_POLICY } from "./per-policy.ts";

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
  const middlewareOf = (override: object) =>
    create({ ...inherited(defaults, override), ...override } as unknown as Options);
  // Also without a policy, so that the other defaults are checked at start.
  const standard = middlewareOf({ policy: defaults.policy ?? (() => []) });
  const find = memoize(middlewareOf);
  return (override) => {
    if (override === undefined) return defaults.policy === undefined ? undefined : standard;
    if (override === false) return undefined;
    if (typeof override !== "object" || override === null) {
      throw optionError(
        "route options",
        'false, or an object such as { policy: "login" }',
        override,
      );
    }
    return find(override);
  };
}

/**
 * The options for the default policy must not loosen a route's own policy, such as a login. The caller stays the same.
 */
function inherited(
  defaults: { readonly [Field in "policy" | (typeof PER_POLICY)[number]]?: unknown },
  { policy = defaults.policy }: { policy?: unknown },
): object {
  const hasDefault =
    defaults.policy === undefined ||
    [defaults.policy].flat().some((name) => [policy].flat().includes(name));
  const own = { ...defaults };
  for (const field of hasDefault ? [] : PER_POLICY)
    if (field !== "key" && isForAll(field, own[field])) own[field] = undefined;
  return own;
}

/** Like `createRoutes`, for overrides by name. Checks all of them at once. */
export function createNamedRoutes<Options extends { readonly policy: unknown }, Middleware>(
  defaults: Defaults<Options>,
  overrides: Readonly<Record<string, RouteOverride<Options>>> | undefined,
  create: (options: Options) => Middleware,
): (name: string) => Middleware | undefined {
  if (defaults.policy === undefined && overrides === undefined)
    throw optionError("policy", "a policy's name", undefined);
  const find = createRoutes(defaults, create);
  const byName = new Map(Object.entries(overrides ?? {}));
  for (const override of byName.values()) find(override);
  return (name) => find(byName.get(name));
}

// Gives a route with `config: { tidegate: { limit, window } }` a limit of its own, in place of that of the plugin
// `limitRequests()`. It becomes a further policy of the plugin's limiter, so it has the same store, and closes with it.

import type { FastifyRequest } from "fastify";
import type { Limiter } from "../limiter.ts";
import { memoize } from "../platform/memoize.ts";
import { sha256 } from "../platform/sha256.ts";
import { hasField } from "../platform/untyped.ts";
import { type AnyLimit, addLimit } from "./core/options/short-form.ts";

/** The part of a route's `config` that matters here. Fastify adds `method` and `url`. */
export interface Route {
  readonly method: string | readonly string[];
  readonly url: string;
  readonly tidegate?: unknown;
}

type KeyOption = { readonly key?: unknown };
type RouteLimit = Partial<AnyLimit> & KeyOption;

/** A name has up to 64 characters, of which a hash takes seven. */
const MAX_READABLE_LENGTH = 57;

/**
 * Returns a function that finds the options of a route, in the terms of `rateLimit()`.
 * @param keyReader returns the function that finds a request's key under these options.
 */
export function createRouteLimits(
  limiter: Limiter,
  plugin: AnyLimit & KeyOption,
  keyReader: (options: KeyOption) => (request: FastifyRequest) => unknown,
): (route: Route) => unknown {
  const variantsByName = new Map<string, Pick<AnyLimit, "limit" | "window">[]>();
  // A route is seen when it is added, and at its first request. Several routes may have the same object.
  const optionsByName = memoize((_: object) => new Map<string, object>());

  function addRouteLimit(routeName: string, own: RouteLimit): object {
    const { limit = plugin.limit, window = plugin.window, ...others } = own;

    // Routes with constraints, such as a version, may differ in nothing but their limit.
    const variants = variantsByName.getOrInsert(routeName, []);
    let index = variants.findIndex((other) => other.limit === limit && other.window === window);
    if (index === -1) index = variants.push({ limit, window }) - 1;
    // Two functions with the same source may return different numbers.
    const described = `${typeof limit === "function" ? `function ${index}` : limit} ${window}`;
    const name = index === 0 ? routeName : withHash(routeName, described);

    const options = { ...plugin, limit, window, name };
    return { ...others, ...addLimit(limiter, options, keyReader({ ...plugin, ...others })) };
  }

  return (route) => {
    if (!hasField(route.tidegate, "limit") && !hasField(route.tidegate, "window"))
      return route.tidegate;

    const own = route.tidegate as RouteLimit;
    const name = nameRoute(route, plugin.name);
    return optionsByName(own).getOrInsertComputed(name, () => addRouteLimit(name, own));
  };
}

/** Returns a name that is the same in each process, such as "api.post.login". It shows in the headers. */
function nameRoute({ method, url }: Route, pluginName: string | undefined): string {
  // Fastify adds a HEAD route to each GET route, and both must count together.
  const methods = [method].flat();
  const verb = methods.includes("GET") || methods.includes("HEAD") ? "GET" : String(methods[0]);
  // Below a prefix, the route "/" answers with and without its slash.
  const path = String(url).replace(/\/$/, "");

  const name = [pluginName ?? [], verb.toLowerCase() + path.replaceAll("/", ".")].flat().join(".");
  const isUnambiguous = /^[\w/-]*$/.test(path) && name.length <= MAX_READABLE_LENGTH;
  return isUnambiguous ? name : withHash(name, `${name} ${path}`);
}

function withHash(name: string, text: string): string {
  const readable = name.replace(/[^\w.-]/g, "_").slice(0, MAX_READABLE_LENGTH);
  return `${readable}-${sha256(text).slice(0, 6)}`;
}

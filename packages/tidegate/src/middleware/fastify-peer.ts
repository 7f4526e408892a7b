// The options of @fastify/rate-limit 11, each with its replacement, for the plugin and for a route.

import type { FastifyInstance, RouteOptions } from "fastify";
import { memoize } from "../platform/memoize.ts";
import { asRecord } from "../platform/untyped.ts";
import { reportOnce, type Warn } from "../runtime/misuse.ts";
import {
  changesError,
  listChanges,
  type Peer,
  REMOVE,
  toCode,
  toWindow,
} from "./core/options/peer-options.ts";
import { createConfigReader } from "./fastify-hooks.ts";

export const FASTIFY_RATE_LIMIT: Peer = {
  name: "@fastify/rate-limit",
  mount: (call) => `await app.register(${call})`,
  defaultLimit: 1_000,
  replace(options) {
    const { max, timeWindow, allowList, skipOnError, store } = options;
    const sharedStore =
      'store: redisStore({ client: redis }), name: "api" /* from "tidegate/redis" */';
    const penalty = {
      advice: "for a penalty, give a policy of createLimiter() the option blockFor",
    };
    const observer = { advice: "read request.rateLimit in a hook onResponse" };

    return {
      max: `limit: ${toCode(max, "max")}`,
      timeWindow:
        typeof timeWindow === "function"
          ? { advice: "write a fixed window, and choose others with the option limits" }
          : `window: ${toWindow(timeWindow)}`,
      global:
        options.global === false
          ? "skip: (request) => !request.routeOptions.config.tidegate"
          : REMOVE,
      keyGenerator: "key: keyGenerator",
      ipv6Subnet: `ipv6Prefix: ${toCode(options.ipv6Subnet, "64")}`,
      allowList:
        typeof allowList === "function"
          ? "skip: (request) => allowList(request, clientIp(request))"
          : "skip: (request) => [...allowList].includes(request.ip)",
      errorResponseBuilder:
        "onDenied: (request, reply, decision) => reply.code(429).send(yourBody(decision))",
      enableDraftSpec: options.enableDraftSpec ? 'headers: "draft-6"' : REMOVE,
      addHeaders: "legacyHeaders: true",
      addHeadersOnExceeding: "legacyHeaders: true",
      redis: sharedStore,
      store: typeof store === "function" ? sharedStore : undefined,
      nameSpace: { advice: "pass it to redisStore() as prefix" },
      skipOnError: `onStoreFailure: "${skipOnError ? "allow" : "deny"}"`,
      cache: { advice: "remove it, or bound the memory with maxBytes" },
      groupId: { advice: "register a limitRequests() inside the plugin that adds these routes" },
      ban: penalty,
      onBanReach: penalty,
      continueExceeding: penalty,
      exponentialBackoff: penalty,
      onExceeding: observer,
      onExceeded: observer,
    };
  },
};

/** The function that has created the plugin. Only under limitRequests() can a route have a `limit`. */
export type Form = "limitRequests" | "rateLimit";

/** Fastify ignores a `config` that no plugin reads, so a login would lose its strict limit with the peer's removal. */
export function rejectPeerConfig(app: FastifyInstance, route: RouteOptions, form: Form): void {
  const error = findPeerConfig(app, route, form);
  if (error !== undefined) throw error;
}

/** Routes that were added before the plugin had loaded show their `config` only to a request, so they get a warning. */
export function warnOfEarlierPeerConfigs(app: FastifyInstance, form: Form, warn: Warn): void {
  if (app.printRoutes() === "(empty tree)") return;

  const configOf = createConfigReader();
  const inspectOnce = memoize((config: Pick<RouteOptions, "method" | "url">) => {
    const { method, url } = config;
    const error = findPeerConfig(app, { config, method, url }, form);
    if (error !== undefined) reportOnce(warn, "TIDEGATE_ROUTE_BEFORE_PLUGIN", error.message, url);
    return true;
  });
  app.addHook("onRequest", (request, _reply, done) => {
    const config = configOf(request);
    if (config !== undefined && "rateLimit" in config) inspectOnce(config);
    done();
  });
}

function findPeerConfig(
  app: FastifyInstance,
  { config, method, url }: Pick<RouteOptions, "method" | "url"> & { readonly config?: unknown },
  form: Form,
): Error | undefined {
  const { rateLimit, tidegate } = asRecord(config);
  const isLeftOver = rateLimit !== undefined && rateLimit !== null && tidegate === undefined;
  if (!isLeftOver || app.hasDecorator("rateLimit")) return undefined;

  const options = asRecord(rateLimit);
  const changes = listChanges(FASTIFY_RATE_LIMIT, options);
  const isLimit = ([option]: (typeof changes)[number]) =>
    option === "max" || option === "timeWindow";
  const limit = changes
    .filter(isLimit)
    .flatMap(([, code]) => (typeof code === "string" ? code : []));
  const others = changes.filter((change) => !isLimit(change));

  const ownLimit = `{ ${limit.join(", ")} }`;
  const advice =
    form === "rateLimit" && rateLimit !== false
      ? `Add a policy "strict" with slidingWindow(${ownLimit}). Write config: { tidegate: { policy: "strict" } }`
      : `Write config: { tidegate: ${rateLimit === false ? "false" : ownLimit} }`;
  const sentence =
    `The route ${method} ${url} has config.rateLimit, which has no effect without ${FASTIFY_RATE_LIMIT.name}. ` +
    `${advice}${others.length > 0 ? ", and change its other options:" : ""}`;
  return changesError(sentence, others, "config.rateLimit");
}

/** Returns the result of `create`. If that throws, and a route has options of the peer, the error lists them all. */
export function withRouteAdvice<Result>(route: RouteOptions, create: () => Result): Result {
  try {
    return create();
  } catch (error) {
    const changes = listChanges(FASTIFY_RATE_LIMIT, asRecord(route.config?.tidegate));
    if (changes.length === 0) throw error;

    const problem = `The route ${route.method} ${route.url} has options of ${FASTIFY_RATE_LIMIT.name}`;
    throw changesError(`${problem}. Change them like this:`, changes);
  }
}

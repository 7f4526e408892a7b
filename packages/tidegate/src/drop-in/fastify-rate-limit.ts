// A store for @fastify/rate-limit. That plugin compares the count with `max` and `ban`, so denied hits are counted too.

import { optionError } from "../options/options.ts";
import { Counter, type CounterMethod } from "./counter.ts";
import { type DropInOptions, readLibraryNumber } from "./options.ts";

type CountFunction = (
  key: string,
  callback: (error: Error | null, count?: { current: number; ttl: number }) => void,
  timeWindow?: number,
) => void;

interface Counts {
  readonly incr: CountFunction;
  readonly read: CountFunction;
  readonly decr: CountFunction;
  child(settings: object): Counts;
}

/** The class that @fastify/rate-limit takes as its `store`. */
export interface FastifyRateLimitStore {
  new (settings: object): Counts;
  /**
   * Closes the connection, unless another limiter uses it.
   * @example
   * const store = fastifyRateLimitStore({ store: redisStore({ url }), prefix: "api" });
   * app.addHook("onClose", () => store.close());
   */
  close(): Promise<void>;
}

/** The plugin's options, merged with those of a route. */
interface PluginSettings {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly groupId?: string;
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string };
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
}

/**
 * Creates the option `store` of @fastify/rate-limit. GET and HEAD of a route share a count, and so do the routes of a
 * `groupId`. `continueExceeding` and `exponentialBackoff` are rejected at start.
 * @throws TidegateError INVALID_OPTION
 * @example
 * const store = fastifyRateLimitStore({ store: redisStore({ url }), prefix: "api" });
 * await app.register(fastifyRateLimit, { max: 100, timeWindow: 60_000, store });
 */
export function fastifyRateLimitStore(options: DropInOptions): FastifyRateLimitStore {
  const counter = new Counter("fastify-rate-limit", options, { isUnnamed: true });

  // The plugin creates one instance for itself, and a child for each route that has options of its own.
  return class TidegateStore implements Counts {
    static close = () => counter.close();

    readonly #scope: string;
    /** Undefined if a function chooses the window for each request. */
    readonly #fixedWindowMs: number | undefined;

    readonly incr = this.#createCountFunction("check");
    readonly read = this.#createCountFunction("peek");
    readonly decr = this.#createCountFunction("refund");

    constructor(settings: PluginSettings) {
      rejectUnsupported(settings);
      const { timeWindow } = settings;
      if (typeof timeWindow !== "function") {
        this.#fixedWindowMs = readLibraryNumber("timeWindow", timeWindow);
      }
      this.#scope = buildScope(settings);

      counter.reopen();
      claimCounts(counter, settings, this.#scope);
    }

    child(settings: PluginSettings): Counts {
      return new TidegateStore(settings);
    }

    #createCountFunction(method: CounterMethod): CountFunction {
      const count = async (key: string, timeWindow: unknown) => {
        // Prefer the fixed window, because before version 10, the plugin passes `max` in place of this argument.
        const windowMs = this.#fixedWindowMs ?? readLibraryNumber("timeWindow", timeWindow);
        const { hits, resetAfterMs } = await counter.call(method, [this.#scope, key], { windowMs });
        return { current: hits, ttl: resetAfterMs };
      };

      return (key, callback, timeWindow) => {
        count(key, timeWindow).then((result) => callback(null, result), callback);
      };
    }
  };
}

function rejectUnsupported(settings: PluginSettings): void {
  for (const field of ["continueExceeding", "exponentialBackoff"] as const) {
    if (!settings[field]) continue;
    const remedy = 'to prolong a denial, use blockFor with "tidegate/fastify"';
    throw optionError(field, "left out with this store", true, remedy);
  }
}

/** The owner of the settings: the plugin itself, one of its routes, or a limiter from the plugin's rateLimit(). */
function ownerOf({ routeInfo }: PluginSettings): "plugin" | "route" | "custom" {
  if (routeInfo === undefined) return "plugin";
  return routeInfo.url === undefined ? "custom" : "route";
}

/** Returns the "scope" of some settings: the name that keeps their counts apart. It is the same on all nodes. */
function buildScope(settings: PluginSettings): string {
  const { routeInfo, groupId, max, timeWindow } = settings;
  // Either may be a function, which has no stable name.
  const limit = typeof max === "number" ? max : "";
  const window = typeof timeWindow === "number" ? timeWindow : "";
  if (groupId) return `group ${window} ${groupId}`;

  switch (ownerOf(settings)) {
    case "plugin":
      return "global";
    case "custom":
      // It has no name, so only its numbers can separate it from the others.
      return `custom ${limit}/${window}`;
    case "route":
      return `${joinMethods([routeInfo?.method].flat())} ${routeInfo?.url}`;
  }
}

/** GET and HEAD share a count. */
function joinMethods(methods: readonly (string | undefined)[]): string {
  const isRead = methods.includes("GET") || methods.includes("HEAD");
  return isRead ? "GET" : methods.join(",");
}

/** Warns if two limiters get the same scope by accident. A route's scope is unique, and a group shares on purpose. */
function claimCounts(counter: Counter, settings: PluginSettings, scope: string): void {
  const owner = ownerOf(settings);
  if (owner === "plugin") {
    counter.claims.registerLimiter();
  } else if (owner === "custom" && !settings.groupId) {
    const remedy = "Give each call of rateLimit() or createRateLimit() a groupId.";
    counter.claims.registerLimiter(scope, remedy);
  }
}
